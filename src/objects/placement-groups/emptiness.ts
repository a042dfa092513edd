/**
 * Knows of a server that leaves the cluster whether files are there. The records that this server has heard of may be
 * old, and a server with files must not leave. So they are read anew, and the answer is yes until that was done.
 */
import type { MemberId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ShardRecord } from './records.ts'
import { decodeShard } from './records.ts'
import type { FilesSpace } from '../metadata/index.ts'
import { SHARD_RECORDS } from '../metadata/index.ts'

const PATIENCE_MS = 10_000
/**
 * So long the answer counts that a server has nothing. It gets nothing new, because it is closed when this is asked.
 */
const EMPTY_MS = 5_000

export const hasCopyOn = ({ copies }: ShardRecord, server: MemberId): boolean =>
  copies.some((copy) => copy.server === server)

/** `isOn` says whether the server has files, as far as this one has heard. */
export function createEmptiness(
  { clock, endOfTurn }: Pick<World, 'clock' | 'endOfTurn'>,
  files: Pick<FilesSpace, 'exists' | 'range'>,
  isOn: (server: MemberId) => boolean,
): (server: MemberId) => boolean {
  /** When the records were asked that had nothing on a server. */
  const emptyMs = new Map<MemberId, number>()
  /**
   * Each server has a question of its own: if they shared one, a server that keeps its files would hold up all others
   * that leave.
   */
  const asking = new Set<MemberId>()

  const ask = (server: MemberId): void => {
    if (asking.has(server)) return
    asking.add(server)
    const askedMs = clock.monotonicMs()
    const untilMs = askedMs + PATIENCE_MS
    // The caller may be in the middle of a turn.
    endOfTurn(() =>
      files.range(SHARD_RECORDS, untilMs, (answer) => {
        asking.delete(server)
        const records = answer?.kvs.map(({ value }) => decodeShard(value))
        const isEmpty = records?.every((record) => record.ok && !hasCopyOn(record.value, server)) === true
        if (isEmpty) emptyMs.set(server, askedMs)
        else emptyMs.delete(server)
      }),
    )
  }

  return (server) => {
    if (!files.exists()) return false
    const askedMs = emptyMs.get(server) ?? Number.NEGATIVE_INFINITY
    if (clock.monotonicMs() - askedMs < EMPTY_MS && !isOn(server)) return false
    ask(server)
    return true
  }
}
