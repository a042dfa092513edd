/** Reads the latest changes to key ranges that pass a filter, newest first. */
import { latin1 } from '../../src/platform/base/index.ts'
import { type AdminClient, type Keys, type PastChange, queueNameIn } from '../../src/client/index.ts'
import { escapeBytes } from './escape.ts'

export type ChangeKind = 'created' | 'changed' | 'deleted'

export const kindOf = ({ type, kv }: PastChange): ChangeKind =>
  type === 'delete' ? 'deleted' : kv.version === 1 ? 'created' : 'changed'

export type HistoryFilter = {
  /** A part of the key or of the user's name, in any case. */
  readonly words: string
  readonly kind: ChangeKind | undefined
  readonly withQueues: boolean
}

export type KeyHistory = {
  readonly changes: readonly PastChange[]
  /** How many changes were read, and how many of them were left out only because they belong to a queue. */
  readonly searched: number
  readonly ofQueues: number
  /** True if older changes exist. */
  readonly hasMore: boolean
  /** True if older changes were compacted. */
  readonly isCut: boolean
}

export type KeyHistoryRequest = {
  readonly ranges: readonly Keys[]
  readonly filter: HistoryFilter
  readonly most: number
}

/** Limits for each change that is asked for, so that a filter without matches does not read the whole history. */
const SEARCHED_PER_CHANGE = 50
const BYTES_PER_CHANGE = 80 * 1024
const READ_MS = 5_000

export async function readKeyHistory(
  client: AdminClient,
  { ranges, filter, most }: KeyHistoryRequest,
  signal: AbortSignal,
): Promise<KeyHistory> {
  const histories = ranges.map((keys) => client.history({ ...keys, newestFirst: true, timeoutMs: READ_MS, signal }))
  const queues = createQueueKeys()
  const isShown = ({ kv }: PastChange): boolean => filter.withQueues || !queues.has(kv.key)
  let changes: PastChange[] = []
  let [searched, matched, bytes] = [0, 0, 0]
  let hasMore = false
  for await (const change of newestFirst(histories)) {
    // A queue may be recognised only after some of its keys have been read.
    if (changes.length === most) changes = changes.filter(isShown)
    hasMore = changes.length === most || searched === most * SEARCHED_PER_CHANGE || bytes > most * BYTES_PER_CHANGE
    if (hasMore) break
    searched++
    bytes += change.kv.key.length + change.kv.value.length
    queues.learn(change.kv.key)
    if (!matches(change, filter)) continue
    matched++
    if (isShown(change)) changes.push(change)
  }
  changes = changes.filter(isShown)
  const isCut = !hasMore && histories.some((history) => history.isCut === true)
  return { changes, searched, ofQueues: matched - changes.length, hasMore, isCut }
}

function matches(change: PastChange, { words, kind }: HistoryFilter): boolean {
  if (kind !== undefined && kindOf(change) !== kind) return false
  return (
    words === '' || `${escapeBytes(change.kv.key)}\n${change.user ?? ''}`.toLowerCase().includes(words.toLowerCase())
  )
}

/** Merges histories by revision. */
async function* newestFirst(histories: readonly AsyncIterable<PastChange>[]): AsyncGenerator<PastChange> {
  const next = async (source: AsyncIterator<PastChange, unknown>): Promise<PastChange | undefined> => {
    const result = await source.next()
    return result.done === true ? undefined : result.value
  }
  const sources = histories.map((history) => history[Symbol.asyncIterator]())
  const heads = await Promise.all(sources.map(next))
  for (;;) {
    const revisions = heads.map((head) => head?.kv.modRevision ?? 0)
    const at = revisions.indexOf(Math.max(...revisions))
    const [head, source] = [heads[at], sources[at]]
    if (head === undefined || source === undefined) return
    yield head
    heads[at] = await next(source)
  }
}

/** A key of the queue with the captured name, if there is such a queue (`src/client/queue/key-layout.ts`). */
const IN_QUEUE =
  /^(.*?)\/(?:(?:jobs|claims|later|due|about|dead|why|done|results|ticks|next|workers|hung|segments|held|groups)\/(.+)|settings|cursor)$/s
const GENERATED_JOB_ID = /^(?:[!~]\d)?\d{16}-[0-9a-f]{16}$/

/** Recognises queues as their own page does, so that `site/about/team` or `app/settings` alone is never hidden. */
function createQueueKeys(): { learn(key: Uint8Array): void; has(key: Uint8Array): boolean } {
  const names = new Set<string | undefined>()
  return {
    learn(key) {
      const [, name, id = ''] = IN_QUEUE.exec(latin1(key)) ?? []
      const found = queueNameIn(latin1(key)) ?? (GENERATED_JOB_ID.test(id) ? name : undefined)
      if (found !== undefined) names.add(found)
    },
    has(key) {
      const whole = latin1(key)
      return names.has(queueNameIn(whole)) || names.has(IN_QUEUE.exec(whole)?.[1])
    },
  }
}
