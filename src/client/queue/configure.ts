/** Changes a queue's settings, and with them whether its jobs are packed. */
import { failure, refuse, refuseIfMonths, SkeinError, text } from '../../platform/base/index.ts'
import { flowIn, locateJob, type FlowSettings, type QueueLimits, type StartRate } from '../../protocol/wire/index.ts'
import { inMilliseconds, inOneUnit, type Duration } from '../base/durations.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'
import { refuseIfBullmq } from './bullmq-queues.ts'
import { checkFlowChange, FLOW_NAMES } from './flow-settings.ts'
import { CURSOR, type Records } from './key-layout.ts'
import { packedOperation, type Batching } from './packed.ts'
import { changeSettings, isJitter, secondsOf, type QueueSettings } from './settings.ts'

/** The settings that `JobQueue.configure` changes. */
export type QueueConfiguration = Partial<Omit<QueueSettings, 'paused' | 'defaults' | 'rate' | 'groups'>> & {
  /** The most jobs that start within `windowMs`, or within a `window` such as `'1m'`. */
  readonly rate?: StartRate | { readonly limit: number; readonly window: Duration } | undefined
  /** The limits for each group. They do not apply to jobs without a group. */
  readonly groups?: (Omit<QueueLimits, 'rate'> & { readonly rate?: QueueConfiguration['rate'] }) | undefined
  /** The options of each job whose push does not give them. `backoff` and `timeLimit` take a time such as `'5m'`. */
  readonly defaults?:
    | (QueueSettings['defaults'] & { readonly backoff?: Duration; readonly timeLimit?: Duration })
    | undefined
}

export async function configureQueue(
  client: StoreCalls,
  { records, batching }: { readonly records: Records; readonly batching: Batching },
  given: QueueConfiguration,
  options?: CallOptions,
): Promise<void> {
  if (typeof given !== 'object' || (given as unknown) === null)
    throw new SkeinError(failure('invalid-request', 'configure takes an object of settings'))
  const { keepDone, batched } = given
  refuseIfMonths('keepDone', keepDone)
  // `{}` turns retention off, but a misspelt setting must not.
  const retention = 'keepDone' in given || Object.keys(given).length === 0 ? { keepDone: inOneUnit(keepDone) } : {}
  if (batched !== undefined && typeof batched !== 'boolean')
    throw new SkeinError(failure('invalid-request', `batched is true or false, not ${JSON.stringify(batched)}`))
  const expiry = await prepareKeepDead(client, records, given, options)
  const change = { ...retention, ...expiry, ...(await prepareFlowChange(client, records, given, options)) }
  if (batched === undefined) return changeSettings(records, change, options)
  if (batched) await checkCanBatch(records, options)
  await changeSettings(records, { ...change, batched }, options)
  batching.isOn = batched
  // Each step is one bounded write. In a batched queue the first only makes the servers index segments.
  const step = packedOperation(records, 'unbatch')
  while ((await commitUnconditionally(client, [step], options)).results[0].isChanged);
  batching.mayEnqueue = true
}

/** Servers delete the expired dead jobs, which they find in the queue's index. */
async function prepareKeepDead(
  client: StoreCalls,
  records: Records,
  given: QueueConfiguration,
  options?: CallOptions,
): Promise<Pick<QueueConfiguration, 'keepDead'>> {
  refuseIfMonths('keepDead', given.keepDead)
  const keepDead = inOneUnit(given.keepDead)
  if (keepDead === undefined) return 'keepDead' in given ? { keepDead } : {}
  if (secondsOf(keepDead) === undefined)
    refuse('invalid-request', `keepDead is a time such as 12h or 14d, up to ten years, not ${JSON.stringify(keepDead)}`)
  await refuseIfBullmq(records, 'removeOnFail', options)
  await commitUnconditionally(client, [packedOperation(records, 'index')], options)
  return { keepDead }
}

/** Checks the given defaults and limits. Unless they only remove some, turns on the servers' flow control first. */
async function prepareFlowChange(
  client: StoreCalls,
  records: Records,
  given: QueueConfiguration,
  options?: CallOptions,
): Promise<{ readonly flow?: FlowSettings; readonly jitter?: number | undefined }> {
  const names = FLOW_NAMES.filter((name) => name in given)
  if (names.length === 0) return {}
  const { defaults, ...jitter } = splitDefaults(given)
  const converted = { ...withWindowMs(given), defaults, groups: withWindowMs(given.groups) }
  const flow: FlowSettings = Object.fromEntries(names.map((name) => [name, converted[name]]))
  checkFlowChange(flow)
  if (flowIn(flow) !== undefined) await commitUnconditionally(client, [packedOperation(records, 'control')], options)
  return { flow, ...jitter }
}

function withWindowMs(limits: QueueConfiguration['groups']): QueueConfiguration['groups'] {
  return limits?.rate === undefined ? limits : { ...limits, rate: inMilliseconds(limits.rate, ['window']) }
}

/** Separates the defaults that servers apply from `jitter`, which is present only if it changes. */
function splitDefaults(
  given: QueueConfiguration,
): Pick<FlowSettings, 'defaults'> & { readonly jitter?: number | undefined } {
  const defaults = inMilliseconds(given.defaults)
  if (defaults === undefined) return 'defaults' in given ? { jitter: undefined } : {}
  if (!('jitter' in Object(defaults))) return { defaults }
  const { jitter, ...rest } = defaults
  if (jitter !== undefined && !isJitter(jitter))
    refuse('invalid-request', `defaults.jitter is from 0 to 1, not ${JSON.stringify(jitter)}`)
  return { defaults: rest, jitter }
}

async function checkCanBatch(records: Records, options?: CallOptions): Promise<void> {
  const cursor = await records.all.get(CURSOR, options)
  if (cursor === undefined || locateJob(text(cursor.bytes)) !== undefined) return
  const message = `a batched queue would overwrite the key ${records.name}/${CURSOR}`
  throw new SkeinError({ ...failure('invalid-request', message), hint: 'Move that value to another key.' })
}
