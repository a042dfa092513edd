/**
 * BullMQ's queue metadata. Pausing and the global concurrency are the native queue's settings. The global rate limit is
 * an extra field there, because each `take` returns the settings. The other fields have a key of their own.
 */
import { refuse } from '../../platform/base/index.ts'
import { NOT_BY_RESTORE } from '../index.ts'
import type { QueueKeys } from './keys.ts'
import type { BoundQueue } from './session.ts'
import { transact, type Transaction } from './transaction.ts'

export type Rate = { readonly max: number; readonly duration: number }
export type Settings = {
  readonly paused?: boolean
  readonly flow?: { readonly concurrency?: number }
  readonly bullmq?: Partial<Rate>
}
type Fields = Readonly<Record<string, string>>
type Change = Readonly<Record<string, string | number | undefined>>

const RATE_FIELDS: readonly string[] = ['max', 'duration']

export async function readSettings(tx: Transaction, queue: QueueKeys): Promise<Settings> {
  return (await tx.get<Settings>(queue.settings())) ?? {}
}

export async function setPaused({ session, queue }: BoundQueue, paused: boolean): Promise<void> {
  await transact(session, async (tx) => {
    // A paused queue could never drain a full store.
    tx.isClaimed = true
    tx.put(queue.settings(), { ...(await readSettings(tx, queue)), paused, ...NOT_BY_RESTORE })
    tx.emit(queue, { event: paused ? 'paused' : 'resumed' })
  })
}

/** Reads after this client's earlier changes: a new `Queue` writes its metadata without an `await`. */
export async function readMeta(bound: BoundQueue): Promise<Fields> {
  await bound.session.settled(bound.queue.single('meta'))
  return readFields(bound)
}

async function readFields({ session, queue }: BoundQueue): Promise<Fields> {
  return transact(session, async (tx) => {
    await tx.read([queue.settings(), queue.single('meta')])
    const { paused, flow, bullmq } = await readSettings(tx, queue)
    const others = await tx.get<Fields>(queue.single('meta'))
    const fields = Object.entries({
      ...others,
      ...bullmq,
      concurrency: flow?.concurrency,
      paused: paused ? 1 : undefined,
    })
    return Object.fromEntries(fields.flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]])))
  })
}

/** Sets fields, or removes those that are undefined. Resolves with the number of added and removed fields. */
export async function changeMeta(bound: BoundQueue, change: Change): Promise<number> {
  return bound.session.inOrder(bound.queue.single('meta'), async () => writeFields(bound, change))
}

async function writeFields(bound: BoundQueue, change: Change): Promise<number> {
  const { session, queue } = bound
  const { concurrency, paused, ...rest } = change
  const entries = Object.entries(rest)
  const rate = entries.filter(([name]) => RATE_FIELDS.includes(name)).map(([name, value]) => rateField(name, value))
  const others = entries
    .filter(([name]) => !RATE_FIELDS.includes(name))
    .map(([name, value]) => [name, value?.toString()])
  const before = await readFields(bound)
  const changed = Object.entries(change).filter(([name, value]) => before[name] !== value?.toString())
  if (changed.length === 0) return 0
  if ('concurrency' in change) {
    const limit = concurrency === undefined ? undefined : Number(concurrency)
    const native = session.client.queue(queue.nativeName)
    await session.outages.persist(async (limits) => native.configure({ concurrency: limit }, limits), true)
  }
  if ('paused' in change) await setPaused(bound, paused !== undefined)
  await transact(session, async (tx) => {
    const key = queue.single('meta')
    if (others.length > 0) tx.put(key, { ...(await tx.get<Fields>(key)), ...Object.fromEntries(others) })
    if (rate.length === 0) return
    const settings = await readSettings(tx, queue)
    tx.put(queue.settings(), { ...settings, bullmq: { ...settings.bullmq, ...Object.fromEntries(rate) } })
  })
  return changed.filter(([name, value]) => value === undefined || before[name] === undefined).length
}

function rateField(name: string, value: string | number | undefined): readonly [string, number | undefined] {
  if (value !== undefined && !Number.isFinite(Number(value)))
    refuse('invalid-request', `the ${name} of a rate limit is a number, not ${value}`)
  return [name, value === undefined ? undefined : Number(value)]
}
