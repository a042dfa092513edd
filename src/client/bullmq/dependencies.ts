/** Reads a parent's children in the shapes that BullMQ expects. */
import type { DependenciesOpts, IQueueBackend, JobJson } from 'bullmq'
import { refuse } from '../../platform/base/index.ts'
import { CHILD_KINDS, childKey, childrenPrefix, readChildren, type Child, type ChildKind } from './flows.ts'
import { ask, indexIfLarge, summaryAction, summaryIn } from './from-index.ts'
import { readJob } from './job-store.ts'
import { between } from './listing.ts'
import { withNumbers } from './numbers.ts'
import { toJobJson } from './record.ts'
import type { BoundQueue } from './session.ts'
import { rangeOf, transact } from './transaction.ts'

type Dependencies = Awaited<ReturnType<IQueueBackend['getDependencies']>>
type Page = Awaited<ReturnType<IQueueBackend['paginate']>>

const DEFAULT_PAGE_SIZE = 20
const CURSOR_NAMES = {
  unprocessed: 'nextUnprocessedCursor',
  processed: 'nextProcessedCursor',
  ignored: 'nextIgnoredCursor',
  failed: 'nextFailedCursor',
} as const

export const valuesOf = <T>(children: readonly Child[]): Record<string, T> =>
  Object.fromEntries(children.map(({ key, value }) => [key, JSON.parse(value) as T]))

const shaped = (kind: ChildKind, children: readonly Child[]): unknown =>
  kind === 'processed' || kind === 'ignored' ? valuesOf(children) : children.map(({ key }) => key)

/** All children, or a page of each kind in `options`. The cursor is 0 after the last page. */
export async function readDependencies(
  { session, queue }: BoundQueue,
  id: string,
  options: DependenciesOpts,
): Promise<Dependencies> {
  const dependencies: Record<string, unknown> = {}
  if (CHILD_KINDS.every((kind) => !options[kind])) {
    const all = await readChildren(session, { queue, id })
    for (const kind of CHILD_KINDS)
      dependencies[kind] = shaped(
        kind,
        all.filter((child) => child.kind === kind),
      )
  }
  for (const kind of CHILD_KINDS.filter((one) => options[one])) {
    const { cursor = 0, count = DEFAULT_PAGE_SIZE } = withNumbers(options[kind] ?? {}, ['cursor', 'count'])
    const { children, next } = await readPage({ session, queue }, id, kind, { cursor, count })
    dependencies[kind] = shaped(kind, children)
    dependencies[CURSOR_NAMES[kind]] = next
  }
  return dependencies
}

/**
 * A cursor is a number, so it is an offset. The session that gave it out continues after the last key instead: that reads
 * no earlier page again, and skips no child when others finish in between.
 */
async function readPage(
  { session, queue }: BoundQueue,
  id: string,
  kind: ChildKind,
  { cursor, count }: { readonly cursor: number; readonly count: number },
): Promise<{ readonly children: readonly Child[]; readonly next: number }> {
  const { pageEnds } = session
  const nameOf = (offset: number): string => `${childrenPrefix({ queue, id }, kind)}${offset}`
  const after = pageEnds.get(nameOf(cursor))
  pageEnds.delete(nameOf(cursor))
  const skipped = after === undefined ? cursor : 0
  const found = await readChildren(session, { queue, id }, { kind, after, limit: skipped + count + 1 })
  const children = found.slice(skipped, skipped + count)
  const last = children.at(-1)
  if (last === undefined || found.length <= skipped + count) return { children, next: 0 }
  pageEnds.set(nameOf(cursor + count), childKey({ queue, id }, kind, last))
  return { children, next: cursor + count }
}

export async function countDependencies(bound: BoundQueue, id: string, kinds: readonly string[]): Promise<number[]> {
  const { session, queue } = bound
  const prefixes = kinds.map((kind) => childrenPrefix({ queue, id }, kind as ChildKind))
  const counters = prefixes.map((prefix) => prefix.slice(queue.ownRoot.length))
  const indexed = summaryIn(await ask(bound, [summaryAction(queue, counters)]))?.counters
  if (indexed !== undefined) return [...indexed]
  const ranges = prefixes.map((prefix) => rangeOf(prefix, { countOnly: true }))
  const counts = (await transact(session, async (tx) => tx.ranges(ranges))).map(({ count }) => count)
  await indexIfLarge(bound, counts)
  return counts
}

/** `key` is a job's key, followed by `:processed` or `:dependencies`. */
export async function pageOfChildren(
  { session, queue }: BoundQueue,
  key: string,
  { start, end, fetchJobs }: Parameters<IQueueBackend['paginate']>[1],
): Promise<Page> {
  const [, id, list] = /^(.*):(processed|dependencies)$/s.exec(key.slice(queue.name.length + 1)) ?? []
  if (id === undefined) refuse('invalid-request', `${key} is not a list of a job's children`)
  const isProcessed = list === 'processed'
  const kind = isProcessed ? 'processed' : 'unprocessed'
  const limit = start < 0 || end < 0 ? {} : { limit: end + 1 }
  const children = between(await readChildren(session, { queue, id }, { kind, ...limit }), start, end)
  const [total = 0] = await countDependencies({ session, queue }, id, [kind])
  const found = await Promise.all(
    (fetchJobs ? children : []).map(async (child) => readJob({ session, queue: child.queue }, child.id)),
  )
  const jobs: JobJson[] = found.flatMap((job) => (job ? toJobJson(job.id, job.state, job.record) : []))
  const items = children.map(({ key: child, value }) =>
    isProcessed ? { id: child, v: JSON.parse(value) as unknown } : { id: child },
  )
  return { cursor: '0', items, total, jobs }
}
