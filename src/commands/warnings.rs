//! What `hansom ring` shows beside the members: why a node is not ready, and the warnings.
//! The warnings are in the first `nodes` event of the live map.

use super::{NodeOption, RESPONSE_TIMEOUT, ToolError, address, open};
use api::sse::Parser;
use api::{LiveNodes, Readiness, Warning};
use reqwest::Method;

/// Returns why a node is not ready; nothing if it does not tell.
pub(super) async fn not_ready(target: &NodeOption) -> Vec<String> {
    let (_, url) = address(target, "/readyz");
    let Ok(client) = super::client(target, RESPONSE_TIMEOUT) else { return Vec::new() };
    let Ok(response) = client.get(url).send().await else { return Vec::new() };
    response.json::<Readiness>().await.map_or(Vec::new(), |readiness| readiness.reasons)
}

/// Reads the state of the nodes, with the warnings. The caller must be an operator.
pub(super) async fn fetch_nodes(target: &NodeOption) -> Result<Option<LiveNodes>, ToolError> {
    let query = [("layers", "nodes")];
    let (node, mut stream) = open(target, Method::GET, "/v1/live", &query, None).await?;
    let mut parser = Parser::for_live_map();
    loop {
        let chunk = stream.chunk().await;
        let chunk =
            chunk.map_err(|source| ToolError::Unreachable { node: node.clone(), source })?;
        let Some(chunk) = chunk else { break };
        if parser.push(&chunk).is_err() {
            break;
        }
        if let Some(nodes) = nodes(&mut parser) {
            return Ok(Some(nodes));
        }
    }
    Ok(None)
}

/// Returns the first complete event `nodes` of a stream.
fn nodes(parser: &mut Parser) -> Option<LiveNodes> {
    let event = parser.pop_named("nodes")?;
    serde_json::from_str(&event.data).ok()
}

/// Returns the warnings as lines of text, the most urgent first.
pub(super) fn lines(warnings: Option<&[Warning]>) -> String {
    match warnings {
        None => "warnings: not available, because only operators see them".to_owned(),
        Some([]) => "no warnings".to_owned(),
        Some(some) => {
            let lines: Vec<String> =
                some.iter().map(|it| format!("warning: {}", it.text)).collect();
            lines.join("\n")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::WarningKind;

    #[test]
    fn the_first_complete_event_with_nodes_counts() {
        let warning = Warning {
            kind: WarningKind::Lossy,
            node: None,
            partition: None,
            text: "Check the rides.".to_owned(),
        };
        let event = LiveNodes { at_ms: 7, warnings: vec![warning], ..LiveNodes::default() };
        let event = serde_json::to_string(&event).unwrap();
        let stream = format!("event: extent\ndata: {{}}\n\nevent: nodes\ndata: {event}\n\n");
        let (most, last) = stream.as_bytes().split_at(stream.len() - 1);
        let mut parser = Parser::for_live_map();
        parser.push(most).unwrap();
        assert_eq!(nodes(&mut parser), None, "it is not complete");
        parser.push(last).unwrap();
        let found = nodes(&mut parser).unwrap();
        assert_eq!(lines(Some(&found.warnings)), "warning: Check the rides.");
        assert_eq!(lines(Some(&[])), "no warnings");
    }
}
