//! Reads a city from files: junctions and roads (`roads::Map`), requests and stands
//! (`roads::demand`). All places are moved to junctions.

use crate::CompareError;
use crate::city::{City, Request, SkippedRows};
use indicatif::ProgressBar;
use roads::{Map, Matrix, demand};
use std::path::PathBuf;

/// Paths of the files of a city.
#[derive(Debug, Clone)]
pub struct Files {
    /// Requests for rides.
    pub demand: PathBuf,
    /// Places where cars stand.
    pub fleet: PathBuf,
    /// Junctions.
    pub nodes: PathBuf,
    /// Roads.
    pub edges: PathBuf,
}

/// Reads a city. Calls `step` once for each junction while the driving times are computed.
pub fn read_city(files: &Files, step: &(dyn Fn() + Sync)) -> Result<City, CompareError> {
    let map = Map::read(&files.nodes, &files.edges, &ProgressBar::hidden())?;
    let network = Matrix::new(&map, step)?;
    let stands = demand::read_stands(&files.fleet)?;
    let all_stands = stands.len();
    let stands: Vec<u32> = stands.into_iter().filter_map(|place| network.near(place)).collect();
    let rides = demand::read_rides(&files.demand)?;
    let all_rides = rides.len();
    let requests =
        rides.into_iter().filter_map(|demand::Ride { at_ms, pickup, dropoff, passengers }| {
            Some(Request {
                at_ms,
                from: network.near(pickup)?,
                to: network.near(dropoff)?,
                passengers,
            })
        });
    let requests: Vec<Request> = requests.collect();
    for (what, none) in [("ride", requests.is_empty()), ("stand", stands.is_empty())] {
        if none {
            return Err(CompareError::OffRoad(what));
        }
    }
    let left_out =
        SkippedRows { rides: all_rides - requests.len(), stands: all_stands - stands.len() };
    let name = files.demand.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok(City { name, requests, stands, network, left_out })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ride_from_streets_that_no_car_reaches_is_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        // Two junctions are on an island, 850 m to the east. A road leads away from the last one.
        let nodes = "node,lat,lon\n0,40.0,-73.0\n1,40.005,-73.0\n2,40.01,-73.0\n\
                     3,40.0,-72.99\n4,40.005,-72.99\n5,40.011,-73.0\n";
        let roads = [(0, 1), (1, 0), (1, 2), (2, 1), (3, 4), (4, 3), (5, 2)];
        let roads: String = roads.iter().map(|(a, b)| format!("{a},{b},0.5,60\n")).collect();
        let rides = "pickup_time,pickup_lat,pickup_lon,dropoff_lat,dropoff_lon\n\
                     0,40.0,-73.0,40.01,-73.0\n\
                     1,40.0,-72.99,40.01,-73.0\n\
                     2,40.0,-73.0,40.005,-72.99\n\
                     3,40.011,-73.0,40.0,-73.0\n";
        let files = Files {
            demand: file("demand.csv", rides),
            fleet: file("fleet.csv", "lat,lon\n40.0,-73.0\n40.0,-72.99\n"),
            nodes: file("nodes.csv", nodes),
            edges: file("edges.csv", &format!("from,to,length_km,travel_time_s\n{roads}")),
        };
        let read = read_city(&files, &|| {}).unwrap();
        assert_eq!(read.left_out, SkippedRows { rides: 2, stands: 1 });
        let ends: Vec<_> = read.requests.iter().map(|it| (it.from, it.to)).collect();
        assert_eq!(ends, [(0, 2), (2, 0)], "the last ride begins at the nearest street");
    }

    #[test]
    fn a_city_is_read_sorted_counted_from_the_first_request_and_snapped() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let rides = "pickup_time,pickup_node_lat,pickup_node_lon,dropoff_node_lat,dropoff_node_lon,passengers\n\
                     2013-11-18 16:00:05,40.0,-73.0,40.009,-73.0,3\n\
                     2013-11-18 16:00:06,0,0,40.009,-73.0,\n\
                     2013-11-18 16:00:01,40.01,-73.0,40.0,-73.0,0\n";
        let mut files = Files {
            demand: file("demand.csv", rides),
            fleet: file("fleet.csv", "idx,node_lat,node_lon\n0,40.0,-73.0\n"),
            nodes: file("nodes.csv", "node,lat,lon\n0,40.0,-73.0\n1,40.01,-73.0\n"),
            edges: file("edges.csv", "from,to,length_km,travel_time_s\n0,1,1.2,300\n1,0,1.2,250\n"),
        };
        let read = read_city(&files, &|| {}).unwrap();
        assert_eq!(read.requests[0], Request::new(0, 1, 0));
        assert_eq!(read.requests[1], Request { passengers: 3, ..Request::new(4_000, 0, 1) });
        assert_eq!(read.stands, [0]);
        assert_eq!(read.left_out, SkippedRows { rides: 1, stands: 0 });
        assert_eq!((read.network.ms(0, 1), read.network.ms(1, 0)), (300_000, 250_000));
        files.fleet = file("sea.csv", "idx,node_lat,node_lon\n0,0,0\n");
        assert!(matches!(read_city(&files, &|| {}), Err(CompareError::OffRoad("stand"))));
        files.demand = file("none.csv", "pickup_time\nnow\n");
        let error = read_city(&files, &|| {}).unwrap_err().to_string();
        assert!(error.contains("none.csv: line 1: the header has no column pickup_lat"), "{error}");
    }
}
