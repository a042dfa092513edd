/**
 * Pushes jobs to a queue: immediately, delayed, or as part of a transaction. `push-plan.ts` divides them into
 * transactions, and `send` commits those.
 */
import { SkeinError, throttleWarnings } from '../../../platform/base/index.ts'
import { MAX_PACKED_ID_BYTES, MAX_PACKED_JOB_BYTES } from '../../../protocol/wire/index.ts'
import { createBatcher } from '../../keys/batcher.ts'
import { merged } from '../../keys/coalescing.ts'
import { listenForSend } from '../../keys/send-listeners.ts'
import type { Operation } from '../../keys/transaction.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { StoreCalls } from '../../store-calls/store-calls.ts'
import type { ClientEnvironment } from '../../base/wait-scope.ts'
import { createLatestWins, type LatestWins } from '../contention.ts'
import type { EagerTakes } from '../dispatch/eager-takes.ts'
import { checkGroupedId } from '../groups.ts'
import { ascendingParts, keyIn, makeId } from '../key-layout.ts'
import { packedOperation } from '../packed.ts'
import { addition, checkClaimable, type PushHost } from './addition.ts'
import { enqueueOperation } from './enqueue.ts'
import { FormFinder, isDenied, KEYS_ONLY } from './form.ts'
import type { PushOutcome, PushTimes, SinglePushOptions } from './push-options.ts'
import { checkOptions, startOf } from './push-options.ts'
import { isEnqueued, isPlain, planPushes, type Form, type Push, type PushStep } from './push-plan.ts'
import { replaceJob, replacingJob } from './replace.ts'

export type Pusher = {
  push(value: Uint8Array, options: SinglePushOptions): Promise<PushOutcome>
  pushMany(pushes: readonly Push[], options: CallOptions): Promise<readonly string[]>
  operation(value: Uint8Array, options: PushTimes): Operation<PushOutcome>
  /** Lets the servers index the queue, as its first push does, so that they report its metrics. */
  index(options: CallOptions): Promise<unknown>
}

/** A store revision, and the monotonic time at which this client saw it. */
export type ObservedRevision = { readonly revision: number; readonly atMs: number }

type Producer = PushHost & {
  readonly world: ClientEnvironment
  readonly forms: FormFinder
  readonly observed: () => ObservedRevision
  readonly eagerTakes: EagerTakes | undefined
}

type Sending = {
  /** Whether the jobs keep their order. An error then stops the rest, so that no job overtakes a lost one. */
  readonly isOrdered: boolean
  /** The limits of the one call that has made these pushes. Without any, they share transactions with other calls. */
  readonly options?: CallOptions
}

type Pushed = PushOutcome | { readonly error: unknown }

/** Job ids embed a revision. One seen this recently probably includes the last push, so it is used without a read. */
const FRESH_MS = 100
/** The maximum number of batched pushes in flight; further ones wait. */
const MAX_JOBS_IN_FLIGHT = 10_000
const LONGEST_PACKED_ID = '0'.repeat(MAX_PACKED_ID_BYTES)

/** `observed` returns the latest revision that this client has seen, on which job ids are based. */
export function createPusher(
  world: ClientEnvironment,
  client: StoreCalls,
  { records, batching, transactions }: Pick<PushHost, 'records' | 'batching' | 'transactions'>,
  observed: () => ObservedRevision,
  eagerTakes?: EagerTakes,
): Pusher {
  const host = {
    client,
    records,
    batching,
    transactions,
    clock: world.clock,
    random: world.random,
    warnSparingly: throttleWarnings(world.warn),
  }
  const producer = { ...host, world, forms: new FormFinder(host), observed, eagerTakes }
  const replacements = createLatestWins<boolean>(world)
  const batcherOf = (isOrdered: boolean): ((push: Push) => Promise<Pushed>) =>
    createBatcher(async (pushes: readonly Push[]) => send(producer, pushes, { isOrdered }), MAX_JOBS_IN_FLIGHT)
  // Grouped jobs are sent in order, and apart from the others, which an error must not stop.
  const [together, grouped] = [batcherOf(false), batcherOf(true)]

  const push = async (value: Uint8Array, options: SinglePushOptions): Promise<PushOutcome> => {
    const { id, group, signal, timeoutMs } = options
    if (id !== undefined) checkId(producer, id, group)
    const isAlone = (signal ?? timeoutMs) !== undefined || value.length > MAX_PACKED_JOB_BYTES
    const batcher = group !== undefined && id === undefined ? grouped : together
    const pushed = isAlone
      ? ((await send(producer, [{ value, options }], { isOrdered: false, options: limitsOf(options) }))[0] as Pushed)
      : await batcher({ value, options })
    if ('error' in pushed) throw pushed.error
    return pushed
  }

  return {
    index: async (options) => producer.forms.find(options),
    pushMany: async (pushes, options) => pushMany(producer, pushes, options),
    async push(value, options) {
      checkOptions(options, true)
      return options.replace === true ? replace(producer, replacements, value, options) : push(value, options)
    },
    operation(value, options) {
      checkOptions(options)
      const { id } = options
      // Only by a user's choice: unlike a put, a segment that is committed twice adds its job twice.
      if (batching.isOn && isPlain({ value, options }) && isEnqueued(producer.forms.known(), { value, options })) {
        const { read, ...enqueue } = segmentOperation(producer, [{ value, options }])
        return { ...enqueue, read: (response) => read(response)[0] as PushOutcome }
      }
      return keyedOperation(producer, id ?? makeId(world, observed().revision, options), { value, options })
    },
  }
}

const limitsOf = ({ signal, timeoutMs }: CallOptions): CallOptions => ({
  ...(signal && { signal }),
  ...(timeoutMs !== undefined && { timeoutMs }),
})

/** Resolves with an outcome for each push. It rejects only if it has sent none. */
async function send(
  producer: Producer,
  pushes: readonly Push[],
  how: Sending,
  given?: Form,
): Promise<readonly Pushed[]> {
  const form = given ?? (await producer.forms.find(how.options))
  const revision = await revisionFor(producer, pushes, form, how)
  const transactions = planPushes(pushes, form, how.isOrdered)
  // Sequential transactions would time out one by one in an outage.
  if (!how.isOrdered)
    return (await Promise.all(transactions.map(async (steps) => commit(producer, steps, revision, how)))).flat()
  const outcomes: Pushed[] = []
  for (const steps of transactions) {
    outcomes.push(...(await commit(producer, steps, Math.max(revision, producer.observed().revision), how)))
    const last = outcomes.at(-1)
    if (last !== undefined && 'error' in last) return pushes.map((_, i) => outcomes[i] ?? last)
  }
  return outcomes
}

/** Commits one transaction of a plan, and has the only fallback. Never rejects. */
async function commit(
  producer: Producer,
  steps: readonly PushStep[],
  revision: number,
  how: Sending,
): Promise<readonly Pushed[]> {
  const { client, forms } = producer
  const pushes = steps.flatMap((step) => step.pushes)
  const failAll =
    (some: readonly Push[]) =>
    (error: unknown): readonly Pushed[] =>
      some.map(() => ({ error }))
  try {
    const additions = steps.flatMap((step) =>
      step.type === 'segment'
        ? [segmentOperation(producer, step.pushes)]
        : additionsOf(producer, step.pushes, revision),
    )
    const operations = [...controlFor(producer, steps), ...additions]
    const [first] = operations
    if (how.isOrdered || how.options !== undefined || first === undefined)
      return (await commitUnconditionally(client, operations, how.options)).results.flat()
    if (operations.length === 1) return [(await merged(client).write(first)).result].flat()
    const { result } = await merged(client).write(
      client
        .txn()
        .do(...operations)
        .nested(),
    )
    return result.succeeded ? result.results.flat() : []
  } catch (error) {
    const again = async (some: readonly Push[]): Promise<readonly Pushed[]> =>
      send(producer, some, how, KEYS_ONLY).catch(failAll(some))
    if (steps.some(({ type }) => type === 'segment') && isDenied(error)) {
      forms.onRefused()
      return again(pushes)
    }
    // A role may cover `jobs/`, but not the metadata that another call's job has.
    if (!how.isOrdered && pushes.length > 1 && isDenied(error))
      return (await Promise.all(pushes.map(async (one) => again([one])))).flat()
    return failAll(pushes)(error)
  }
}

/** Turns on the queue's flow control, if a segment has grouped jobs. */
function controlFor({ records }: Producer, steps: readonly PushStep[]): readonly Operation<readonly PushOutcome[]>[] {
  const packed = steps.flatMap((step) => (step.type === 'segment' ? step.pushes : []))
  const groups = packed.flatMap(({ options }) => options.group ?? [])
  for (const group of groups) checkGroupedId(records, LONGEST_PACKED_ID, group)
  return groups.length === 0 ? [] : [{ ...packedOperation(records, 'control'), read: () => [] }]
}

function segmentOperation(
  { records, clock, forms, eagerTakes }: Producer,
  pushes: readonly Push[],
): Operation<readonly PushOutcome[]> {
  const operation = enqueueOperation(records, pushes, clock.wallMs(), (response) => forms.onEnqueued(response))
  if (eagerTakes?.hasTakers() === true) listenForSend(operation, eagerTakes, pushes)
  return operation
}

function keyedOperation(producer: Producer, id: string, push: Push): Operation<PushOutcome> {
  const operation = addition(producer, id, push.value, push.options)
  if (producer.eagerTakes?.hasTakers() === true) listenForSend(operation, producer.eagerTakes, [push])
  return operation
}

function additionsOf(
  producer: Producer,
  pushes: readonly Push[],
  revision: number,
): readonly Operation<PushOutcome | readonly PushOutcome[]>[] {
  const parts = ascendingParts(producer.world, pushes.length)
  return pushes.map((push, i) =>
    keyedOperation(producer, push.options.id ?? makeId(producer.world, revision, push.options, parts[i]), push),
  )
}

/**
 * The revision for generated ids. A restore by value goes by the order of ids, so it must include other producers'
 * pushes. A delayed job is ordered by its due time instead.
 */
async function revisionFor(
  { client, records, clock, observed }: Producer,
  pushes: readonly Push[],
  form: Form,
  how: Sending,
): Promise<number> {
  const needsOrder = (push: Push): boolean =>
    push.options.id === undefined && startOf(push.options, 0) === undefined && !isEnqueued(form, push)
  const { revision, atMs } = observed()
  if (!pushes.some(needsOrder) || (how.isOrdered && clock.monotonicMs() - atMs < FRESH_MS)) return revision
  return (await client.range({ key: keyIn(records.jobs, ''), countOnly: true }, how.options)).header?.revision ?? 0
}

async function replace(
  host: Producer,
  replacements: LatestWins<boolean>,
  value: Uint8Array,
  options: SinglePushOptions,
): Promise<PushOutcome> {
  const job = replacingJob(host, value, options, host.clock.wallMs())
  const { id } = job
  const write = async (): Promise<boolean> => {
    await host.forms.find(limitsOf(options))
    return replaceJob(host, job, limitsOf(options))
  }
  const { result: isNew, isFirst } = await replacements(id, write, options)
  return { id, isNew: isNew && isFirst }
}

function checkId({ records }: PushHost, id: string, group: string | undefined): void {
  checkClaimable(records, id)
  if (group !== undefined) checkGroupedId(records, id, group)
}

/** Checks every job before the first is sent, and leaves out those whose id is taken by an earlier one. */
async function pushMany(producer: Producer, pushes: readonly Push[], options: CallOptions): Promise<readonly string[]> {
  const seen = new Set<string>()
  const fresh: Push[] = []
  for (const one of pushes) {
    const { id, group } = one.options
    checkOptions(one.options)
    if (id !== undefined) checkId(producer, id, group)
    const isDuplicate = id !== undefined && seen.has(id)
    if (id !== undefined) seen.add(id)
    if (!isDuplicate) fresh.push(one)
  }
  const outcomes = fresh.length === 0 ? [] : await send(producer, fresh, { isOrdered: true, options })
  const stoppedAt = outcomes.findIndex((outcome) => 'error' in outcome)
  const stopped = outcomes[stoppedAt]
  if (stopped === undefined || !('error' in stopped)) {
    const ids = new Map(outcomes.map((outcome, i) => [fresh[i], (outcome as PushOutcome).id]))
    return pushes.map((one) => one.options.id ?? (ids.get(one) as string))
  }
  const { error } = stopped
  if (!(error instanceof SkeinError) || stoppedAt === 0) throw error
  const pushed = pushes.indexOf(fresh[stoppedAt] as Push)
  const { code, hint, details } = error
  const message = `only the first ${pushed} of ${pushes.length} jobs are known to be pushed: ${error.message}`
  // Not retryable: repeating the call would push those jobs a second time.
  throw new SkeinError({ code, message, hint, retryable: false, details: { ...details, pushed } }, { cause: error })
}
