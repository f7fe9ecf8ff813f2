//! Scripts for the question whether a rider is safe: the commands of `machine`, and what the leader
//! of trip `t1` sees. `look 2100` means that the car is 2,100 m north of the destination. After
//! `look`, its position is not known. A rider has a minute to answer.

use super::names::trip;
use super::payment::Stage;
use domain::sos::safety::{Check, Due};
use proto::record::{Key, Trip};
use proto::{MonoMs, Point, WallMs};

const RESPONSE_MS: u32 = 60_000;

pub(crate) fn interpret(lines: &[&str]) -> Vec<Vec<String>> {
    let mut stage = Stage::default();
    let mut check = Check::default();
    lines.iter().map(|line| step(&mut stage, &mut check, line)).collect()
}

fn step(stage: &mut Stage, check: &mut Check, line: &str) -> Vec<String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let ms = words[0].strip_suffix("ms").unwrap().parse().unwrap();
    let car = match words[1..] {
        ["look"] => None,
        ["look", north_m] => {
            let (lat_e7, lng_e7) = samples::point().to_e7();
            // A metre is 90e-7 degrees.
            let north_e7 = north_m.parse::<i32>().unwrap() * 90;
            Some(Point::from_e7(lat_e7 + north_e7, lng_e7).unwrap())
        }
        ["answer"] => return vec![format!("asked because of {:?}", check.end())],
        _ => {
            stage.apply(line).unwrap();
            return Vec::new();
        }
    };
    let ride: Trip = stage.read(Key::Trip(trip("t1")));
    match check.due(&ride, car, MonoMs(ms), WallMs(ms), RESPONSE_MS) {
        None => vec!["nothing".to_owned()],
        Some(Due::Question(sign)) => {
            check.note_asked(sign, MonoMs(ms));
            vec![format!("ask the rider: {sign:?}")]
        }
        Some(Due::Alarm(sign)) => vec![format!("tell support: {sign:?}")],
    }
}
