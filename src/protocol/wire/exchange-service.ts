/**
 * Frames of `skein.v1.Available/Exchange`, a bidirectional stream of anti-entropy messages between a client and one
 * replica. Messages are fragmented, because a log entry can exceed gRPC's message size limit.
 */
import { concatBytes, err, failure, ok, type Result } from '../../platform/base/index.ts'
import { boolField, bytesField, message, repeatedField, type MessageCodec } from '../etcd/index.ts'
import { DOT } from './available-service.ts'
import type { Dot } from './crdt-types.ts'

export const MAX_EXCHANGE_MESSAGE_BYTES = 16_777_216
/** Imported messages that the replica has not acknowledged yet. */
export const EXCHANGE_WINDOW = 4
const FRAGMENT_BYTES = 1_048_576

/**
 * The key of the CRDT entry that marks a space as shared with other sites. Its type is not a CRDT type, so watches and
 * backups skip it, and a restored space is unmarked.
 */
export const SITE_MARKER_KEY: Uint8Array = new Uint8Array([5])

export type ExchangeFrame = {
  readonly fragment: Uint8Array
  /** The message continues in the next frame. */
  readonly more: boolean
  /** The dots of the space's site markers. Only in the server's first frame, which has no fragment. */
  readonly markers: readonly Dot[]
}

export const EXCHANGE_FRAME: MessageCodec<ExchangeFrame> = message('ExchangeFrame', {
  fragment: bytesField(1),
  more: boolField(2),
  markers: repeatedField(3, DOT),
})

export function toExchangeFrames(encoded: Uint8Array): readonly Uint8Array[] {
  return Array.from({ length: Math.ceil(encoded.length / FRAGMENT_BYTES) }, (_, i) => {
    const end = (i + 1) * FRAGMENT_BYTES
    return EXCHANGE_FRAME.encode({
      fragment: encoded.subarray(end - FRAGMENT_BYTES, end),
      more: end < encoded.length,
      markers: [],
    })
  })
}

/** Returns a function that takes frames, and returns each message once it is complete. */
export function createReassembler(): (frame: Uint8Array) => Result<Uint8Array | undefined> {
  let fragments: Uint8Array[] = []
  return (bytes) => {
    const frame = EXCHANGE_FRAME.decode(bytes)
    if (!frame.ok) return frame
    const { fragment, more } = frame.value
    // Tiny fragments would cost far more memory than they count towards the limit.
    if (more && fragment.length !== FRAGMENT_BYTES)
      return err(
        failure(
          'invalid-request',
          `replica exchange: a fragment before the last must have ${FRAGMENT_BYTES} bytes, not ${fragment.length}`,
        ),
      )
    if (fragments.length * FRAGMENT_BYTES + fragment.length > MAX_EXCHANGE_MESSAGE_BYTES)
      return err(failure('request-too-large', `a message has more than ${MAX_EXCHANGE_MESSAGE_BYTES} bytes`))
    fragments.push(fragment)
    if (more) return ok(undefined)
    const whole = concatBytes(fragments)
    fragments = []
    return ok(whole)
  }
}
