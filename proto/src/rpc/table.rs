//! The macro that reads the table of requests, and the trait that they have in common.

use super::Request;
use crate::code::Refusal;
use crate::codec;
use crate::envelope::Route;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;

/// A request that defines its route and the type of its response.
pub trait Rpc: Serialize + Send + 'static {
    /// The response if the request is not refused.
    type Response: Serialize + DeserializeOwned + Send + 'static;
    /// Returns which node must serve the request.
    fn route(&self) -> Route;
    /// Returns the request as sent to the node.
    fn wrap(self) -> Request;
    /// Returns the encoder of the response, for the node that serves the request.
    fn responder(&self) -> Responder<Self::Response> {
        Responder(PhantomData)
    }
}

/// Encodes the response to one kind of request. A response of another type does not compile.
#[derive(Debug)]
pub struct Responder<T>(PhantomData<fn(T)>);

impl<T: Serialize> Responder<T> {
    /// Encodes a response. A refusal stays as it is.
    pub fn encode(self, result: Result<T, Refusal>) -> Result<Vec<u8>, Refusal> {
        result.map(|response| codec::encode(&response))
    }
}

/// Declares a struct for each row, an enum for each service, and [`Request`] over all services.
macro_rules! rpcs {
    ($($(#[doc = $service_doc:literal])* $service:ident($requests:ident) {
        $($(#[doc = $doc:literal])* $name:ident {
            $($(#[doc = $field_doc:literal])* $field:ident: $type:ty,)*
        } -> $response:ty, |$me:ident| $route:expr;)*
    })*) => {
        $(
            $(#[doc = $service_doc])*
            #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
            pub enum $requests { $($name($name),)* }
            $(
                $(#[doc = $doc])*
                #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
                pub struct $name { $($(#[doc = $field_doc])* pub $field: $type,)* }
                impl Rpc for $name {
                    type Response = $response;
                    fn route(&self) -> Route { let $me = self; $route }
                    fn wrap(self) -> Request { Request::$service($requests::$name(self)) }
                }
            )*
        )*

        /// All requests that nodes send each other, by the service that handles them.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Request { $($service($requests),)* }

        impl Request {
            const fn variant_name(&self) -> &'static str {
                match self { $($(Self::$service($requests::$name(_)) => stringify!($name),)*)* }
            }
            /// Returns which node must serve the request.
            pub fn route(&self) -> Route {
                match self { $($(Self::$service($requests::$name(request)) => request.route(),)*)* }
            }
        }
    };
}

pub(super) use rpcs;
