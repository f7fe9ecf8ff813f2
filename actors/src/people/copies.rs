//! Takes the copies of people that other regions send.

use crate::Runtime;
use crate::store::{malformed, read_applied};
use domain::machine::Machine;
use domain::regions;
use proto::code::Refusal;
use proto::record::Key;
use proto::record::command::{Command, Entity};
use proto::record::logins::Person;
use proto::record::people::party::Party;
use proto::record::regions::PersonCopy;

impl Runtime {
    /// Merges a copy into its person. One that changes nothing costs no log entry, which matters because
    /// each change comes back once, and all people come again each day.
    pub(crate) async fn merge_person(&self, copy: Box<PersonCopy>) -> Result<Entity, Refusal> {
        let (deps, person) = (self.deps(), copy.person);
        let group = deps.partitions.group(person.slot());
        // A record that cannot be read counts as missing, so the copy is proposed.
        let read = |key: &[u8]| deps.partitions.ledger().read_stale(group, key).ok().flatten();
        let ours = Machine::read_copy(person, read).map_err(malformed)?;
        let is_waiting = read_applied::<PersonCopy>(&deps.partitions, Key::Waiting(person))?;
        if is_waiting.is_none() && !regions::is_news(ours.as_ref(), &copy, deps.clock.wall()) {
            return Ok(Entity::Nothing);
        }
        let command = Command::MergePerson { copy };
        let is_registered = ours.is_some_and(|ours| !ours.parts.is_empty());
        let (Person::Party(Party::Driver(id)), true) = (person, is_registered) else {
            return self.commit(None, command).await;
        };
        let merged = self.change_driver(id, None, command).await;
        if read(&Key::Driver(id).to_bytes()).is_none() {
            self.0.drivers.stop_those(|driver| *driver == id);
            self.0.backups.forget_those(|driver| *driver == id);
        }
        merged.map(|_| Entity::Nothing)
    }
}
