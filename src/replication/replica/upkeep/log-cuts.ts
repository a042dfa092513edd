/**
 * Finds the places at which this group's log may be cut. A cut needs the term and the configuration at its place, so
 * both are noted from time to time while entries are applied.
 */
import type { LogIndex } from '../../../platform/base/index.ts'
import type { LogBase } from '../../../storage/wal/index.ts'
import type { Config, Entry } from '../../../raft/index.ts'
import { encodeConfig } from '../../../raft/index.ts'
import type { ReplicaOptions } from '../types.ts'

/** A place is noted each time that this part of what the log may keep has been applied, in entries or in bytes. */
const NOTE_PART = 1 / 8

type NotedCut = { readonly index: LogIndex; readonly term: Entry['term']; readonly config: Config }

export type CutLimits = {
  /** The engine has everything up to this index on disk. */
  readonly durableIndex: number
  /** Followers still need the entries after this index. */
  readonly neededFrom: number
  readonly firstIndex: LogIndex
  readonly logBytes: number
}

export interface LogCuts {
  /** Notes that entries up to `place.index` were applied, and that they had `sizeBytes` since the last call. */
  onApplied(place: NotedCut, sizeBytes: number): void
  /** Forgets the noted places, because a snapshot has replaced the state and they belong to another log. */
  clear(): void
  /** The best place to cut the log now; undefined if cutting would free too little. */
  take(limits: CutLimits): LogBase | undefined
}

export function createLogCuts(options: Pick<ReplicaOptions, 'keepEntries' | 'maxHeldLogBytes'>): LogCuts {
  const { keepEntries, maxHeldLogBytes } = options
  /** The oldest place comes first. */
  let places: NotedCut[] = []
  let bytesSinceLast = 0

  return {
    onApplied(place, sizeBytes) {
      bytesSinceLast += sizeBytes
      const last = places.at(-1)
      const isFar = last === undefined || place.index - last.index >= Math.max(1, keepEntries * NOTE_PART)
      if (!isFar && bytesSinceLast <= maxHeldLogBytes * NOTE_PART) return
      bytesSinceLast = 0
      places.push(place)
    },
    clear() {
      places = []
    },
    take({ durableIndex, neededFrom, firstIndex, logBytes }) {
      // The log keeps some entries for followers that are a little behind. Large entries would fill the disk that way,
      // so a log above its size limit keeps only what this server itself needs.
      const isLarge = logBytes > maxHeldLogBytes
      const limit = isLarge ? durableIndex : Math.min(durableIndex - keepEntries, neededFrom)
      const place = places.findLast(({ index }) => index <= limit)
      const leastGain = isLarge ? 1 : keepEntries * NOTE_PART
      if (place === undefined || place.index - firstIndex < leastGain) return undefined
      places = places.filter(({ index }) => index > place.index)
      return { index: place.index, term: place.term, config: encodeConfig(place.config) }
    },
  }
}
