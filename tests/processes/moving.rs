//! A firm moves in with `hansom import`, and leaves with `hansom export`.

use crate::support::commands::BackgroundCommand;
use crate::support::emulator::Emulator;
use crate::support::nodes::{Cluster, hansom, table_from};
use std::fmt::Write as _;
use std::process::Command;
use tempfile::TempDir;
use testkit::{now_ms, until};

const RIDERS: usize = 1_500;

fn command(cluster: &Cluster, words: &[&str]) -> Command {
    let mut command = hansom();
    command.args(words).args(["--node", &format!("http://{}", cluster.http(1))]);
    command
}

fn import(cluster: &Cluster, dir: &TempDir, name: &str, text: &str) -> Command {
    let path = dir.path().join(name);
    std::fs::write(&path, text).unwrap();
    command(cluster, &["import", name.split('.').next().unwrap(), path.to_str().unwrap()])
}

async fn succeed(command: Command) -> String {
    let (status, output, errors) = BackgroundCommand::start(command).ended().await;
    assert_eq!(status, 0, "{errors}");
    output
}

#[tokio::test]
async fn an_interrupted_import_is_repeated_and_its_export_moves_to_another_cluster() {
    let (emulator, dir) = (Emulator::start(&[]).await, TempDir::new().unwrap());
    let payments = table_from("payments", emulator.file());
    let mut cluster = Cluster::start(3, &[&payments]).await;
    let ada = cluster.rider_at(1, "ada").await;
    emulator.save_card(&cluster, &ada, "pm_card_visa").await;

    // No row has an id.
    let mut riders = "name,phone,rating,balance\n=1+1,+14105550100,,\n".to_owned();
    for n in 1..RIDERS {
        writeln!(riders, "Rider {n},+1410556{n:04},4.5,2.50").unwrap();
    }
    let export = async |cluster: &Cluster, words: &[&str]| {
        succeed(command(cluster, &[&["export"], words].concat())).await
    };
    let interrupted = BackgroundCommand::start(import(&cluster, &dir, "riders.csv", &riders));
    until("the import has begun", async || export(&cluster, &["riders"]).await.contains("Rider"))
        .await;
    drop(interrupted);
    cluster.kill(3);
    succeed(import(&cluster, &dir, "riders.csv", &riders)).await;
    cluster.restart(3).await;
    let exported = export(&cluster, &["riders"]).await;
    assert_eq!(exported.lines().count(), RIDERS + 2);
    assert_eq!(exported.matches(",4.500,10,2.50 EUR,").count(), RIDERS - 1);
    assert!(exported.contains("\n'=1+1,") && exported.contains(",pm_"), "{exported}");

    let drivers = "name,phone,plate,call_sign,verified_until,balance\nDee,+14105550111,AB 1,07,2099-01-31,-3\n";
    succeed(import(&cluster, &dir, "drivers.csv", drivers)).await;
    let at = api::rfc3339(proto::WallMs(now_ms() + 86_400_000));
    let rides = format!(
        "rider_id,pickup_at,pickup_lat,pickup_lng,destination_lat,destination_lng,note\n\
         {ada},{at},40.75,-73.98,40.76,-73.98,\"Ring, then wait\"\n"
    );
    for said in ["1 imported, 0 there already", "0 imported, 1 there already"] {
        assert_eq!(succeed(import(&cluster, &dir, "rides.csv", &rides)).await.trim(), said);
    }

    let other = Cluster::start_second(1, &[&payments], Default::default()).await;
    for (name, words) in [
        ("riders.csv", &["riders"][..]),
        ("drivers.jsonl", &["drivers", "--jsonl"]),
        ("rides.csv", &["rides"]),
    ] {
        let exported = export(&cluster, words).await;
        succeed(import(&other, &dir, name, &exported)).await;
        assert_eq!(export(&other, words).await, exported);
    }
}
