/**
 * The redirect by which a shard reports that keys have moved to another shard. Calls carry it in the trailer
 * `MOVED_METADATA`, with the failure `part-moved`. Watches carry it in the cancel reason, because etcd's message has no
 * other field for it.
 */
import { fromBase64, toBase64 } from '../../platform/base/index.ts'
import { message, messageField, uint64Field, type MessageCodec } from '../etcd/index.ts'
import { SPACE, type SpaceView } from './space-service.ts'

export const MOVED_METADATA = 'skein-moved'

export type ShardRedirect = {
  /** The shard that now owns the keys, as listed by `Spaces/Parts`. */
  readonly part: SpaceView
  /** The last revision at which the old shard owned the keys. The new shard continues after it. */
  readonly revision: number
}

const MOVED: MessageCodec<{ readonly part?: SpaceView; readonly revision: number }> = message('PartMoved', {
  part: messageField(1, SPACE),
  revision: uint64Field(2),
})

const REASON = /^skein: part-moved ([A-Za-z0-9+/=]+)$/

export const encodeShardRedirect = (moved: ShardRedirect): string => toBase64(MOVED.encode(moved))

/** Returns undefined if the text is not a valid shard redirect. */
export function decodeShardRedirect(text: string | undefined): ShardRedirect | undefined {
  const bytes = text === undefined ? undefined : fromBase64(text)
  const moved = bytes === undefined ? undefined : MOVED.decode(bytes)
  if (moved?.ok !== true || moved.value.part === undefined || moved.value.part.name === '') return undefined
  return { part: moved.value.part, revision: moved.value.revision }
}

export const redirectToCancelReason = (moved: ShardRedirect): string =>
  `skein: part-moved ${encodeShardRedirect(moved)}`

/** Parses a watch's `cancelReason`. Undefined if it is not a shard redirect. */
export const redirectFromCancelReason = (reason: string): ShardRedirect | undefined =>
  decodeShardRedirect(REASON.exec(reason)?.[1])
