//! An empty crate that keeps `cargo test -p CRATE` from compiling dependencies a second time.
//!
//! Cargo gives a dependency only the features that the selected packages ask for. So `syn` or
//! `tokio` would have fewer features for one crate than for the workspace, and all that uses them
//! would be built again. Each crate therefore has this one as a dev-dependency, and its manifest
//! names the packages that enable the missing features. The technique is known as the *workspace
//! hack*. The step `features` of `.ci/run` checks the result.
