//! The copies of people that another region sends.

use super::*;
use domain::machine::Machine;
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::regions::PersonCopy;
use std::sync::atomic::Ordering::Relaxed;

/// A region sends all its people each day. Millions of them would make more entries than all rides.
#[tokio::test(start_paused = true)]
async fn only_a_copy_with_news_costs_a_log_entry() {
    let world = World::with_driver().await;
    let entries_for = async |copy: &PersonCopy| {
        let before = world.fakes.proposals.load(Relaxed);
        world.submit(Command::MergePerson { copy: Box::new(copy.clone()) }).await;
        world.fakes.proposals.load(Relaxed) - before
    };
    for party in [Party::Rider(ada()), Party::Driver(dee())] {
        let ours = Machine::read_copy(Person::Party(party), |key| world.fakes.get(key));
        // The sender always names the home region, which a region omits for its own people.
        let same = PersonCopy { home: Some(RegionId::FIRST), ..ours.unwrap().unwrap() };
        let mut newer = same.clone();
        newer.parts[0].0 = world.fakes.clock.wall().plus_ms(1);
        for (copy, entries) in [(&same, 0), (&newer, 1), (&newer, 0), (&same, 0)] {
            assert_eq!(entries_for(copy).await, entries, "{copy:?}");
        }
    }
}
