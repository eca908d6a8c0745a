//! The codec of the generated gRPC clients: that of prost, but with grpc-go's error messages.

use std::marker::PhantomData;

use prost::Message;
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstEncoder};

pub use proto::BAD_STREAM_MESSAGE;

/// A gRPC codec that encodes messages of type `T` and decodes messages of type `U`.
#[derive(Clone, Debug)]
pub struct GoCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for GoCodec<T, U> {
    fn default() -> Self {
        Self(PhantomData)
    }
}

impl<T, U> Codec for GoCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = GoDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::default())
    }

    fn decoder(&mut self) -> Self::Decoder {
        GoDecoder(PhantomData)
    }
}

/// Decodes messages of type `U`; malformed messages get the error message of Go's library.
#[derive(Clone, Debug)]
pub struct GoDecoder<U>(PhantomData<U>);

impl<U: Message + Default> Decoder for GoDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        let malformed = |_| Status::internal(BAD_STREAM_MESSAGE);
        U::decode(bytes).map(Some).map_err(malformed)
    }
}
