/**
 * Passively decodes one direction of a peer connection, so that the lab can display its frames. Nothing is
 * authenticated, so nothing may depend on the result.
 */
import { concatBytes, EMPTY } from '../../platform/base/index.ts'
import { recordLength } from '../../protocol/wire/index.ts'
import { RECORD_HEAD_BYTES } from './framing.ts'
import { decodeMessage } from './handshake-messages.ts'

/** Number of handshake messages that each side sends before the first data record. */
const HANDSHAKE_MESSAGES = 2
const LENGTH_BYTES = 4

export type ObservedMessage =
  | { readonly type: 'handshake'; readonly what: string }
  /** The bytes of a frame, for `decodePeerFrame`. */
  | { readonly type: 'frame'; readonly bytes: Uint8Array }
  /** A heartbeat: an empty record. */
  | { readonly type: 'beat' }

/**
 * Returns a function from received bytes to the messages they complete; after malformed input it returns none.
 * `isDialler` selects the bytes sent by the dialler.
 */
export function createPassiveDecoder(isDialler: boolean): (bytes: Uint8Array) => readonly ObservedMessage[] {
  let unparsed = EMPTY
  let stream = EMPTY
  let handshakes = 0
  let isLost = false

  const handshake = (): readonly ObservedMessage[] | undefined => {
    const decoded = decodeMessage(unparsed, isDialler && handshakes === 0)
    if (decoded.type === 'need-more') return undefined
    if (decoded.type !== 'message') {
      isLost = true
      return undefined
    }
    handshakes++
    unparsed = unparsed.subarray(decoded.raw.length)
    return [{ type: 'handshake', what: decoded.message.type }]
  }
  const record = (): readonly ObservedMessage[] | undefined => {
    if (unparsed.length < RECORD_HEAD_BYTES) return undefined
    const end = RECORD_HEAD_BYTES + recordLength(lengthAt(unparsed, 0))
    if (unparsed.length < end) return undefined
    const body = unparsed.subarray(RECORD_HEAD_BYTES, end)
    unparsed = unparsed.subarray(end)
    if (body.length === 0) return [{ type: 'beat' }]
    stream = stream.length === 0 ? body : concatBytes([stream, body])
    const frames: ObservedMessage[] = []
    while (stream.length >= LENGTH_BYTES) {
      const frameEnd = LENGTH_BYTES + lengthAt(stream, 0)
      if (stream.length < frameEnd) break
      frames.push({ type: 'frame', bytes: stream.subarray(LENGTH_BYTES, frameEnd) })
      stream = stream.subarray(frameEnd)
    }
    return frames
  }

  return (bytes) => {
    if (isLost) return []
    unparsed = unparsed.length === 0 ? bytes : concatBytes([unparsed, bytes])
    const observed: ObservedMessage[] = []
    for (;;) {
      const more = handshakes < HANDSHAKE_MESSAGES ? handshake() : record()
      if (more === undefined) break
      observed.push(...more)
    }
    return observed
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(at)
}
