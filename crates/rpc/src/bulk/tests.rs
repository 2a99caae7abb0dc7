use std::convert::Infallible;

use futures::TryStreamExt;

use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tonic::codec::{Codec, EncodeBody};
use tonic::{Code, Streaming};
use tonic_prost::ProstCodec;

use super::*;
use crate::proto::storage::{Cell, End};

fn block_on<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("bodies in memory never wait")
}

const LENS: [usize; 5] = [0, 1, SHARED_LEN_MIN - 1, SHARED_LEN_MIN, 1 << 20];

fn data(len: usize) -> Bytes {
    (0..=250).cycle().take(len).collect()
}

fn read(len: usize) -> ReadShardResponse {
    ReadShardResponse {
        stripe: 7,
        first_frame: 1,
        data: data(len),
        frame_hashes: data(32),
        cell_len: 9,
        pause_us: 5,
    }
}

fn writes() -> Vec<WriteShardRequest> {
    let cells = LENS.map(|len| {
        write_shard_request::Message::Cell(Cell {
            stripe: 3,
            data: data(len),
            frame_hashes: data(16),
            rest_len: 5,
            is_followed: true,
        })
    });
    let messages = cells
        .into_iter()
        .chain([write_shard_request::Message::End(End {})]);
    messages
        .map(Some)
        .map(|message| WriteShardRequest { message })
        .collect()
}

fn encoded<M: BulkMessage>(side: Side, messages: Vec<Result<M, Status>>) -> Body {
    Body::new(EncodedBody::new(side, stream::iter(messages)))
}

fn in_frames(bytes: &[u8], frame_len: usize) -> Body {
    let frames = bytes.chunks(frame_len).map(Bytes::copy_from_slice);
    let frames: Vec<_> = frames.map(Frame::data).map(Ok::<_, Infallible>).collect();
    Body::new(StreamBody::new(stream::iter(frames)))
}

fn bytes_of(body: Body) -> Bytes {
    block_on(body.collect()).unwrap().to_bytes()
}

fn check_against_tonic<M: BulkMessage + Clone + PartialEq>(messages: &[M]) {
    let mut codec = ProstCodec::<M, M>::default();
    let results = || messages.iter().cloned().map(Ok).collect::<Vec<_>>();
    let by_tonic = Streaming::new_request(
        codec.decoder(),
        encoded(Side::Client, results()),
        None,
        None,
    );
    assert!(block_on(by_tonic.try_collect::<Vec<M>>()).unwrap() == messages);

    let of_tonic = EncodeBody::new_client(codec.encoder(), stream::iter(results()), None, None);
    for bytes in [Body::new(of_tonic), encoded(Side::Client, results())].map(bytes_of) {
        for frame_len in [3, 1000, 256 * 1024, usize::MAX] {
            let decoded = Messages::of_request(in_frames(&bytes, frame_len));
            assert!(
                block_on(decoded.try_collect::<Vec<M>>()).unwrap() == messages,
                "{frame_len}"
            );
        }
    }
}

#[test]
fn either_side_may_use_tonic_and_frames_may_end_anywhere() {
    check_against_tonic(&writes());
    check_against_tonic(&LENS.map(read));
    check_against_tonic(&LENS.map(|len| ReadShardsResponse {
        position: 3,
        frames: Some(read(len)),
        ..ReadShardsResponse::default()
    }));
}

#[test]
fn long_payload_arrives_in_the_buffer_of_its_sender() {
    let sent = read(1 << 20);
    let response = http::Response::new(encoded(Side::Server, vec![Ok(sent.clone())]));
    let received: ReadShardResponse =
        block_on(Messages::of_response(response).unwrap().single()).unwrap();
    assert_eq!(received.data.as_ptr(), sent.data.as_ptr());

    let mut sent = writes().swap_remove(LENS.len() - 1);
    let request = encoded(Side::Client, vec![Ok(sent.clone())]);
    let mut received: WriteShardRequest = block_on(Messages::of_request(request).single()).unwrap();
    assert_eq!(
        received.payload().unwrap().as_ptr(),
        sent.payload().unwrap().as_ptr()
    );
}

#[test]
fn error_follows_the_messages_before_it_and_ends_the_stream() {
    let sent = vec![Ok(read(1)), Err(Status::data_loss("damaged")), Ok(read(2))];
    let messages = Messages::<ReadShardResponse>::of_response(http::Response::new(encoded(
        Side::Server,
        sent,
    )));
    let received = messages.unwrap().map_err(|status| status.code());
    assert_eq!(
        block_on(received.collect::<Vec<_>>()),
        [Ok(read(1)), Err(Code::DataLoss)]
    );

    let refusal = Messages::<ReadShardResponse>::of_response(Status::not_found("").into_http());
    assert_eq!(refusal.unwrap_err().code(), Code::NotFound);
}

#[test]
fn incomplete_or_malformed_response_is_an_error() {
    let whole = bytes_of(encoded(Side::Client, vec![Ok(read(100))]));
    let cases: [(&[u8], Code); 6] = [
        (&whole, Code::Unknown),
        (&whole[..3], Code::Internal),
        (&whole[..whole.len() - 1], Code::Internal),
        (b"\x01\0\0\0\0", Code::Internal),
        (b"\0\xff\xff\xff\xff", Code::OutOfRange),
        // The length of a field points into the next message.
        (b"\0\0\0\0\x02\x1a\x05\0\0\0\0\0", Code::Internal),
    ];
    for (bytes, code) in cases {
        let messages =
            Messages::<ReadShardResponse>::of_response(http::Response::new(in_frames(bytes, 50)));
        let error = block_on(messages.unwrap().try_collect::<Vec<_>>()).unwrap_err();
        assert_eq!(error.code(), code, "{bytes:?}");
    }
}
