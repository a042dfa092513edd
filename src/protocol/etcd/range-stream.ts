/** The messages of KV.RangeStream. Source: etcd 3.7 `rpc.proto`. */
import { bytesField, int64Field, message, type MessageCodec } from './protobuf-message.ts'
import { WIRE_TYPE } from './protobuf-reader.ts'
import { ProtobufWriter } from './protobuf-writer.ts'

export const RANGE_STREAM_PATH = '/etcdserverpb.KV/RangeStream'

const RANGE_RESPONSE_FIELD = 1
const TOTAL_BYTES_FIELD = 1000

export type RangeStreamResponse = {
  /** An encoded RangeResponse. Merging those of all messages gives the response of a Range. */
  readonly rangeResponse: Uint8Array
  /** A Skein extension, in the first message to a forwarding server: the size of all `rangeResponse`s together. */
  readonly totalBytes: number
}

export const RANGE_STREAM_RESPONSE: MessageCodec<RangeStreamResponse> = message('RangeStreamResponse', {
  rangeResponse: bytesField(RANGE_RESPONSE_FIELD),
  totalBytes: int64Field(TOTAL_BYTES_FIELD),
})

/** Encodes a RangeStreamResponse around the parts of a RangeResponse, without copying them. */
export function rangeStreamParts(parts: readonly Uint8Array[], totalBytes = 0): readonly Uint8Array[] {
  const prefix = new ProtobufWriter(32)
  if (totalBytes > 0) {
    prefix.tag(TOTAL_BYTES_FIELD, WIRE_TYPE.varint)
    prefix.int64(totalBytes)
  }
  prefix.tag(RANGE_RESPONSE_FIELD, WIRE_TYPE.bytes)
  prefix.int64(parts.reduce((sum, part) => sum + part.length, 0))
  return [prefix.finish(), ...parts]
}
