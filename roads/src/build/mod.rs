//! Builds a network from a source. It reads streets, cuts them at junctions, joins them to a grid
//! and makes edges of them. Restrictions remove turns. Edges that cannot be reached from everywhere
//! are dropped. The remaining states are ordered for the hierarchy.

mod addresses;
pub(crate) mod component;
mod entrances;
mod features;
mod grid;
mod restrictions;
mod rules;
mod streets;
mod survey;
#[cfg(test)]
mod tests;
mod turns;

use crate::file::{self, FileError};
use crate::geometry::number;
use crate::input::SourceError;
use crate::limits::{JUNCTION_STREETS, LimitError};
use crate::map::Map;
use crate::network::{Network, Stopping};
use crate::report::{Read, Report};
use crate::routing::hierarchy::{self, Hierarchy};
use crate::source::Format;
use crate::source::access::Vehicle;
use grid::Grid;
use indicatif::ProgressBar;
use restrictions::ForbiddenSequence;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use streets::Street;
use survey::SourceStreets;
use turns::{Junctions, TurnCostModel, Turns};

/// Maximum number of nodes, edges or turns that a source may have. Numbers have 32 bits, and memory
/// is limited.
const ELEMENTS_MAX: usize = 1 << 28;
/// The share of its streets that a map may lose, in percent. The border of an extract costs a few
/// percent, and a sixth if the extract is as small as a town's centre.
const LOST_PCT_MAX: u64 = 33;
/// A map may always lose this many streets or kilometres, so that a small one can be built.
const LOST_FREE: u64 = 20;

/// Why a build failed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The source cannot be used.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The result cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// No street leads to the others and back.
    #[error("the source has no streets that cars can enter and leave again")]
    Empty,
    /// Many streets have fewer than two nodes with valid coordinates.
    #[error(
        "the map lacks the nodes of {lost} of its {all} streets; get an extract with the nodes of its ways"
    )]
    MissingNodes { lost: u64, all: u64 },
    /// Many streets are outside the largest connected network, which alone is kept.
    #[error(
        "{lost_km} of the map's {all_km} km of streets are not connected to the rest; get an extract of one area, with the roads between its towns"
    )]
    Disconnected { lost_km: u64, all_km: u64 },
    /// The source exceeds a limit of this program.
    #[error("it has {count} {what}, more than {ELEMENTS_MAX}: cut out a smaller area first")]
    TooLarge {
        /// The kind of thing that there are too many of.
        what: &'static str,
        /// How many of them there are.
        count: usize,
    },
    /// Too many streets meet at one node.
    #[error("the source cannot be used at node {node}: {source}")]
    Junction {
        /// The node's id in the source.
        node: i64,
        source: LimitError,
    },
}

/// Input of a build.
#[derive(Debug, Clone, Default)]
pub struct BuildInput {
    /// One OpenStreetMap file and an optional table of addresses, or two tables, in any order.
    pub sources: Vec<PathBuf>,
    /// Whether cars drive on the left.
    pub left_hand: bool,
    /// Whether cars may use the streets and turns that are reserved for taxis.
    pub taxi_lanes: bool,
}

/// Builds a network. Sets the bar's length, position and message.
pub(crate) fn network(
    plan: &BuildInput,
    bar: &ProgressBar,
) -> Result<(Network, Report), BuildError> {
    let mut read = Read::default();
    let (mut formats, mut paths, mut address_table) = (Vec::new(), Vec::new(), None);
    for path in &plan.sources {
        let format = Format::detect(path)?;
        if matches!(format, Format::Addresses | Format::AddressLines) && address_table.is_none() {
            address_table = Some((path, format));
        } else {
            formats.push(format);
            paths.push(path);
        }
    }
    let name = paths.first().and_then(|path| path.file_name()).unwrap_or_default();
    let source = name.to_string_lossy().into_owned();
    let bytes = |path: &PathBuf| path.metadata().map_or(0, |found| found.len());
    let total: u64 = paths.iter().copied().map(bytes).sum();
    bar.set_message("reading");
    let (network, mut report) = match (&formats[..], &paths[..]) {
        ([format @ (Format::Pbf | Format::Xml)], [path]) => {
            let passes = 2 + features::FILE_PASSES; // the survey reads it twice
            bar.set_length(total * passes + address_table.map_or(0, |(path, _)| bytes(path)));
            let vehicle = if plan.taxi_lanes { Vehicle::Taxi } else { Vehicle::Car };
            let survey = SourceStreets::read(path, *format, vehicle, bar, &mut read)?;
            bar.set_message("cutting streets");
            let (network, mut report) = from_survey(&survey, plan.left_hand, read)?;
            drop(survey);
            bar.set_message("reading water, parks and places");
            let mut all = features::read(path, *format, &network, bar)?;
            if let Some((path, format)) = address_table {
                let (houses, addresses) = addresses::read(path, format, &network, &all, bar)?;
                all.extend(houses);
                report.addresses = Some(addresses);
            }
            (Network { features: features::merge(all), ..network }, report)
        }
        ([Format::Nodes, Format::Edges], [nodes, edges])
        | ([Format::Edges, Format::Nodes], [edges, nodes])
            if address_table.is_none() =>
        {
            bar.set_length(total);
            from_map(&Map::read(nodes, edges, bar)?)?
        }
        _ => {
            let given = plan.sources.iter().map(|path| path.display().to_string());
            let given = format!("given: {}", given.collect::<Vec<_>>().join(" "));
            return Err(SourceError::Combination { given }.into());
        }
    };
    bar.set_message("finding the order of contraction");
    let network = with_contraction_order(Network { source, ..network });
    bar.set_message("contracting");
    report.features = network.features.len() as u64;
    report.shortcuts = Hierarchy::of(&network).arc_count();
    Ok((network, report))
}

/// Builds a network from a map in memory.
pub(crate) fn network_of(map: &Map) -> Result<Network, BuildError> {
    let (network, _) = from_map(map)?;
    Ok(with_contraction_order(Network { source: "junctions".into(), ..network }))
}

fn with_contraction_order(mut network: Network) -> Network {
    network.order = hierarchy::contraction_order(&network);
    network
}

/// Builds a network and writes it to a file.
pub fn build(plan: &BuildInput, to: &Path, bar: &ProgressBar) -> Result<Report, BuildError> {
    let (network, mut report) = self::network(plan, bar)?;
    bar.set_message("writing");
    report.file_bytes = file::save(&network, to)?;
    Ok(report)
}

fn check_element_count(what: &'static str, count: usize) -> Result<(), BuildError> {
    if count > ELEMENTS_MAX { Err(BuildError::TooLarge { what, count }) } else { Ok(()) }
}

/// Checks how many streets use each node. `uses` are numbers below `nodes`, and `id` returns the
/// source's id for one.
fn check_junctions(
    nodes: usize,
    uses: impl Iterator<Item = u32>,
    id: impl Fn(u32) -> i64,
) -> Result<(), BuildError> {
    let mut streets = vec![0_u32; nodes];
    for node in uses {
        streets[node as usize] += 1;
        let checked = JUNCTION_STREETS.check(streets[node as usize].into());
        checked.map_err(|source| BuildError::Junction { node: id(node), source })?;
    }
    Ok(())
}

const fn is_much(lost: u64, all: u64) -> bool {
    lost > LOST_FREE && lost * 100 > all * LOST_PCT_MAX
}

/// Makes a network from the streets of an OpenStreetMap file.
fn from_survey(
    survey: &SourceStreets,
    left_hand: bool,
    mut read: Read,
) -> Result<(Network, Report), BuildError> {
    check_element_count("nodes", survey.nodes.len())?;
    let uses = survey.ways.iter().flat_map(|way| &way.nodes).copied();
    check_junctions(survey.nodes.len(), uses, |node| survey.ids[node as usize])?;
    let streets = streets::split_at_junctions(survey, &mut read);
    let drawn = streets.chunk_by(|a, b| a.way == b.way).count() as u64;
    if is_much(read.streets - drawn, read.streets) {
        return Err(BuildError::MissingNodes { lost: read.streets - drawn, all: read.streets });
    }
    let grid = Grid::from_streets(streets, survey.nodes.len());
    let forbidden = restrictions::forbidden_sequences(survey, &grid, &mut read);
    let junctions = Junctions {
        blocked: &|junction| survey.nodes[junction as usize].mark.blocked,
        gated: &|junction| survey.nodes[junction as usize].mark.gated,
        signal: &|junction| survey.nodes[junction as usize].mark.signal,
        allows_u_turn: false,
    };
    let prices = if left_hand { TurnCostModel::Left } else { TurnCostModel::Right };
    let report = Report { read, ..Report::default() };
    let (network, report) = from_grid(&grid, &forbidden, &junctions, prices, report)?;
    let (lost_km, all_km) = (report.edge_km_dropped, report.edge_km_dropped + report.edge_km);
    if is_much(lost_km, all_km) {
        return Err(BuildError::Disconnected { lost_km, all_km });
    }
    Ok((Network { names: survey.names.clone(), is_at_speed_limits: true, ..network }, report))
}

/// Makes a network from tables. The two directions between two junctions are one street.
fn from_map(map: &Map) -> Result<(Network, Report), BuildError> {
    let junctions = map.junctions();
    let roads = map.roads();
    check_element_count("junctions", junctions.len())?;
    check_element_count("roads", roads.len())?;
    let nodes = junctions.len() as u64;
    let ways = roads.len() as u64;
    let read = Read { nodes, ways, streets: ways, ..Read::default() };
    let mut streets: BTreeMap<[u32; 2], Street> = BTreeMap::new();
    for road in roads.iter().filter(|road| road.from != road.to) {
        let (ends, back) = if road.from <= road.to {
            ([road.from, road.to], false)
        } else {
            ([road.to, road.from], true)
        };
        let street = streets.entry(ends).or_insert_with(|| Street {
            ends,
            line: ends.map(|end| junctions[end as usize]).to_vec(),
            way: 0,
            forward_ms: None,
            backward_ms: None,
            length_cm: road.metres.saturating_mul(100),
            destination_only: false,
            stopping: Stopping::Allowed,
            name: 0,
        });
        let slot = if back { &mut street.backward_ms } else { &mut street.forward_ms };
        *slot = Some(slot.map_or(road.ms, |known| known.min(road.ms)));
    }
    check_junctions(junctions.len(), streets.keys().flatten().copied(), i64::from)?;
    let grid = Grid::from_streets(streets.into_values().collect(), junctions.len());
    let none = Junctions {
        blocked: &|_| false,
        gated: &|_| false,
        signal: &|_| false,
        allows_u_turn: true,
    };
    let report = Report { read, ..Report::default() };
    let (network, report) = from_grid(&grid, &BTreeSet::new(), &none, TurnCostModel::Free, report)?;
    Ok((Network { features: features::of_network(&network), ..network }, report))
}

/// Makes a network from a grid: adds the turns, keeps the largest component, and renumbers
/// everything.
fn from_grid(
    grid: &Grid,
    forbidden: &BTreeSet<ForbiddenSequence>,
    junctions: &Junctions<'_>,
    prices: TurnCostModel,
    mut report: Report,
) -> Result<(Network, Report), BuildError> {
    let turns = turns::build_turns(grid, forbidden, junctions, prices);
    check_element_count("turns", turns.head.len())?;
    let within = component::largest_component(&turns.first_out, &turns.head);
    let network = subnetwork(grid, &turns, &within);
    if network.edge_ms.is_empty() || network.head.is_empty() {
        return Err(BuildError::Empty);
    }
    let km = |edges: &mut dyn Iterator<Item = u64>| edges.sum::<u64>() / 100_000;
    let all =
        km(&mut (0..number(grid.edges.len())).map(|edge| u64::from(grid.street(edge).length_cm)));
    report.edge_km = km(&mut (0..network.edge_count())
        .map(|edge| u64::from(network.length_cm[network.street_of(edge).0 as usize])));
    report.edge_km_dropped = all - report.edge_km;
    report.streets = u64::from(network.streets());
    report.edges = u64::from(network.edge_count());
    report.edges_dropped = grid.edges.len() as u64 - report.edges;
    report.states = u64::from(network.state_count());
    report.turns = network.head.len() as u64;
    Ok((network, report))
}

/// Returns the part of a grid whose states are `within`. Drives begin in the first state of an
/// edge. It is the edge's own state if that one is within, else the first one that is.
fn subnetwork(grid: &Grid, turns: &Turns, within: &[bool]) -> Network {
    let mut begins: BTreeMap<u32, u32> = BTreeMap::new();
    for (state, edge) in turns.edge_of.iter().enumerate().filter(|(state, _)| within[*state]) {
        begins.entry(*edge).or_insert(number(state));
    }
    let firsts: Vec<u32> = begins.values().copied().collect();
    let further = (0..turns.edge_of.len()).map(number).filter(|state| {
        within[*state as usize] && begins[&turns.edge_of[*state as usize]] != *state
    });
    let states: Vec<u32> = firsts.iter().copied().chain(further).collect();
    let mut new_state = vec![u32::MAX; turns.edge_of.len()];
    for (new, old) in states.iter().enumerate() {
        new_state[*old as usize] = number(new);
    }
    let mut network = Network { first_point: vec![0], first_out: vec![0], ..Network::default() };
    let mut new_street: BTreeMap<u32, u32> = BTreeMap::new();
    let mut new_edge: BTreeMap<u32, u32> = BTreeMap::new();
    for edge in begins.keys() {
        let lane = grid.edge(*edge);
        let street = *new_street.entry(lane.street).or_insert_with(|| {
            let street = &grid.streets[lane.street as usize];
            network.line.extend(&street.line);
            network.first_point.push(number(network.line.len()));
            network.length_cm.push(street.length_cm);
            network.street_name.push(street.name);
            network.stopping.push(street.stopping);
            number(network.length_cm.len() - 1)
        });
        new_edge.insert(*edge, number(network.edge_ms.len()));
        network.edge_street.push(street * 2 + u32::from(lane.back));
        network.edge_ms.push(lane.ms);
    }
    for old in states {
        let at = old as usize;
        network.edge_of.push(new_edge[&turns.edge_of[at]]);
        for turn in turns.first_out[at] as usize..turns.first_out[at + 1] as usize {
            if within[turns.head[turn] as usize] {
                network.head.push(new_state[turns.head[turn] as usize]);
                network.turn_ms.push(turns.turn_ms[turn]);
            }
        }
        network.first_out.push(number(network.head.len()));
    }
    network
}
