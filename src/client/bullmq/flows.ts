/**
 * Parents and children. A parent has a key for each child, under the kind of the child's outcome. The transaction that
 * deletes the last pending one releases the parent.
 */
import type { ParentKeys } from 'bullmq'
import { text, utf8 } from '../../platform/base/index.ts'
import { prefixEnd } from '../index.ts'
import { loadJob, makeDelayed, makeWaiting, updateJob, type Job, type JobName, type StoredJob } from './job-store.ts'
import { escapeName, QueueKeys, unescapeName } from './keys.ts'
import type { Session } from './session.ts'
import type { Transaction } from './transaction.ts'

export const CHILD_KINDS = ['unprocessed', 'processed', 'ignored', 'failed'] as const
export type ChildKind = (typeof CHILD_KINDS)[number]

/** `value` is the JSON of a processed child's result, or of an ignored one's error. */
export type Child = JobName & { readonly kind: ChildKind; readonly key: string; readonly value: string }

export const nameOfParent = ({ queueKey, id = '' }: ParentKeys): JobName => ({ queue: new QueueKeys(queueKey), id })

export const childrenPrefix = ({ queue, id }: JobName, kind: ChildKind): string =>
  `${queue.under('children', id)}${kind}/`

export const childKey = (parent: JobName, kind: ChildKind, child: JobName): string =>
  `${childrenPrefix(parent, kind)}${child.queue.nativeName}%/${escapeName(child.id)}`

/** Reads a job's children: all of them, or those of one kind. */
export async function readChildren(
  { client }: Session,
  parent: JobName,
  {
    kind,
    limit,
    after,
  }: { readonly kind?: ChildKind; readonly limit?: number; readonly after?: string | undefined } = {},
): Promise<readonly Child[]> {
  const all = parent.queue.under('children', parent.id)
  const prefix = kind === undefined ? all : childrenPrefix(parent, kind)
  const range = after === undefined ? { prefix } : { key: `${after}\0`, rangeEnd: prefixEnd(utf8(prefix)) }
  const found = await client.scan({ ...range, ...(limit !== undefined && { limit }) }).all()
  return found.map((kv) => {
    const [storedKind, queueName = '', escapedId = ''] = text(kv.key).slice(all.length).split('/')
    const [queue, id] = [new QueueKeys(unescapeName(queueName.slice(0, -1))), unescapeName(escapedId)]
    return { queue, id, kind: storedKind as ChildKind, key: `${queue.name}:${id}`, value: text(kv.value) }
  })
}

export async function hasChild(tx: Transaction, parent: Job, kind: 'unprocessed' | 'failed'): Promise<boolean> {
  return parent.record.hasChildren === true && tx.hasAny(childrenPrefix(parent, kind))
}

export function addChild(tx: Transaction, parent: StoredJob, child: JobName): void {
  if (parent.record.hasChildren !== true) updateJob(tx, parent, { hasChildren: true })
  tx.put(childKey(parent, 'unprocessed', child), null)
}

/** Deletes the child's key under the first of `kinds` that has it. Resolves with whether there was one. */
export async function takeChild(
  tx: Transaction,
  parent: JobName,
  child: JobName,
  kinds: readonly ChildKind[],
): Promise<boolean> {
  for (const kind of kinds) {
    const key = childKey(parent, kind, child)
    if ((await tx.get(key)) === undefined) continue
    tx.delete(key)
    return true
  }
  return false
}

/** The parent, if it waits for children and none is left. */
export async function unblockedParent(tx: Transaction, name: JobName): Promise<StoredJob | undefined> {
  if (await tx.hasAny(childrenPrefix(name, 'unprocessed'))) return undefined
  const parent = await loadJob(tx, name.queue, name.id)
  return parent?.state === 'waiting-children' && parent.record.heldBy === undefined ? parent : undefined
}

async function releaseParent(tx: Transaction, parent: Job): Promise<void> {
  const { delay, priority } = parent.record
  if (delay) return makeDelayed(tx, parent, delay, tx.session.nowMs())
  await makeWaiting(tx, parent, { priority, isFront: !priority })
  tx.emit(parent.queue, { event: 'waiting', jobId: parent.id, prev: 'waiting-children' })
}

export async function releaseIfUnblocked(tx: Transaction, name: JobName): Promise<void> {
  const parent = await unblockedParent(tx, name)
  if (parent !== undefined) await releaseParent(tx, parent)
}

export async function reportCompletion(tx: Transaction, child: Job): Promise<void> {
  if (child.record.parent === undefined) return
  const parent = nameOfParent(child.record.parent)
  // A failed child that an operator has requeued with Skein's tools is still listed by its failure.
  if (!(await takeChild(tx, parent, child, ['unprocessed', 'ignored', 'failed']))) return
  tx.put(childKey(parent, 'processed', child), child.record.returnvalue ?? null)
  await releaseIfUnblocked(tx, parent)
}

/** Without one of the options for this case, a failed child stays pending, and its parent waits for a retry. */
export async function reportFailure(tx: Transaction, child: Job): Promise<void> {
  const { parent: link, failedReason = '' } = child.record
  if (link === undefined) return
  const { fpof: failsParent, cpof: continuesParent, idof: isIgnored, rdof: isRemoved } = link
  const name = nameOfParent(link)
  if (!(failsParent || continuesParent || isIgnored || isRemoved)) return
  if (!(await takeChild(tx, name, child, ['unprocessed']))) return
  if (failsParent) tx.put(childKey(name, 'failed', child), null)
  else if (!isRemoved) tx.put(childKey(name, 'ignored', child), failedReason)
  if (!failsParent && !continuesParent) return releaseIfUnblocked(tx, name)
  const parent = await loadJob(tx, name.queue, name.id)
  if (parent === undefined) return
  if (failsParent) await deferFailure(tx, parent, tx.session.wording.childFailed(`${child.queue.name}:${child.id}`))
  else if (parent.state === 'waiting-children') await releaseParent(tx, parent)
}

/** A worker fails the parent, so that its own parent, its retention and its listeners learn of it as usual. */
async function deferFailure(tx: Transaction, parent: StoredJob, deferredFailure: string): Promise<void> {
  const { state, record } = parent
  if (state === 'waiting-children') await releaseParent(tx, { ...parent, record: { ...record, deferredFailure } })
  else if (state === 'delayed') await releaseParent(tx, { ...parent, record: { ...record, deferredFailure, delay: 0 } })
  else if (state !== 'failed') updateJob(tx, parent, { deferredFailure })
}

/** Makes a finished child pending again, because it is retried. */
export async function reportRetry(tx: Transaction, child: StoredJob): Promise<void> {
  if (child.record.parent === undefined) return
  const parent = nameOfParent(child.record.parent)
  const kinds: readonly ChildKind[] = child.state === 'failed' ? ['failed', 'ignored'] : ['processed']
  if (await takeChild(tx, parent, child, kinds)) tx.put(childKey(parent, 'unprocessed', child), null)
}
