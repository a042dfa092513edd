/**
 * An HTTP/2 extension (RFC 9113 section 5.5) by which a small unary call is one frame each way, instead of five. A
 * server offers it with `SETTING.unaryFrames`. Settings end at the next hop, so a proxy turns it off.
 *
 *   CALL   timeout in ms u32, sequence u32, block length u32, header block, data   HEADERS, and DATA with END_STREAM
 *   REPLY  data                                                                    HEADERS, DATA and the trailers of OK
 *
 * Only the data counts for flow control. A server sends REPLY only on a stream that a CALL has opened. The two numbers
 * differ between calls, and would keep the block out of the decoder's cache. A sequence of 0 means none.
 */
import type { Metadata } from './grpc-types.ts'
import { HeaderBlock } from './hpack.ts'
import { ConnectionError, ERROR } from './http2-constants.ts'
import { u32 } from './http2-frames.ts'
import type { Output } from './http2-output.ts'

export const CALL_FIELDS_BYTES = 12
const SEQUENCE_METADATA = 'skein-seq'
const MAX_U32 = 0xffff_ffff

export type CallFields = { readonly timeoutMs: number; readonly sequence: number }
/** A parsed CALL frame. Its header block is `[blockAt, dataAt)`. */
export type CallFrame = CallFields & { readonly blockAt: number; readonly dataAt: number }

/** The trailers that a REPLY implies. */
export const OK_TRAILERS_BLOCK: HeaderBlock = new HeaderBlock([['grpc-status', '0']], false)

/** The metadata that the writes of a session share, and the sequence number of one. */
export class SequencedMetadata extends Map<string, string> {
  readonly shared: Metadata
  readonly sequence: number

  constructor(shared: Metadata, sequence: number) {
    super(shared)
    this.set(SEQUENCE_METADATA, String(sequence))
    this.shared = shared
    this.sequence = sequence
  }
}

/** Splits a call into a CALL frame's numbers and the rest of its metadata. Undefined if the numbers do not fit. */
export function splitCall(
  metadata: Metadata,
  timeoutMs: number,
): (CallFields & { readonly rest: Metadata }) | undefined {
  if (!(timeoutMs > 0 && timeoutMs <= MAX_U32)) return undefined
  const isSequenced = metadata instanceof SequencedMetadata && metadata.sequence > 0 && metadata.sequence <= MAX_U32
  if (!isSequenced) return { timeoutMs: Math.ceil(timeoutMs), sequence: 0, rest: metadata }
  return { timeoutMs: Math.ceil(timeoutMs), sequence: metadata.sequence, rest: metadata.shared }
}

export function writeCallFields(output: Output, { timeoutMs, sequence }: CallFields, blockBytes: number): void {
  output.u32(timeoutMs)
  output.u32(sequence)
  output.u32(blockBytes)
}

export function readCallFrame(bytes: Uint8Array, start: number, end: number): CallFrame {
  const blockAt = start + CALL_FIELDS_BYTES
  const dataAt = blockAt <= end ? blockAt + u32(bytes, start + 8) : Infinity
  if (dataAt > end) throw new ConnectionError(ERROR.frameSize, 'CALL is too short for its header block')
  return { timeoutMs: u32(bytes, start), sequence: u32(bytes, start + 4), blockAt, dataAt }
}
