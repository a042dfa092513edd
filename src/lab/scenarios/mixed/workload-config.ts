/**
 * Keys with one writer each, which an operator may undo meanwhile. The writer must read its last acknowledged put
 * or deletion, unless that came before the last revision of an undo (`live-writer`). In the end, the history must date every write
 * to when it was made (`timestamps`), because an undo to a time goes by that.
 */
import { type Client, codecs } from '../../../client/index.ts'
import { EPOCH_MS } from '../../sim/clock.ts'
import type { Stage } from '../../run-case.ts'
import { type ClockAccuracy, watchClocks } from '../s3-clock-accuracy.ts'
import { isUnknownOutcome, type OperationContext, type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import type { MixedWorkload } from './workload.ts'

type ConfigWrite = {
  readonly id: string
  readonly revision: number
  readonly sentMs: number
  readonly ackedMs: number
  /** For a deletion, the revision that had created the key. */
  readonly createRevision?: number
}

type State = {
  readonly stage: Stage
  readonly clocks: ClockAccuracy
  /** The acknowledged writes by revision, and the last one of each key. */
  readonly writes: Map<number, ConfigWrite>
  readonly latest: Map<string, ConfigWrite>
  /** The keys that a write with an unknown outcome may still change. */
  readonly inDoubt: Set<string>
  /** Writes up to this revision may be undone. */
  untilRevision: number
}

export const CONFIG_PREFIX = 'config/'
const KEYS_PER_CLIENT = 3
const WRITE_CHANCE = 0.8
/** The fraction of writes to an existing key that delete it. */
const DELETE_CHANCE = 0.25
/** Operations per client before it switches to new keys, which are not in doubt. */
const EACH = 25
/** Longer than the values that an undo compares. */
const LARGE_BYTES = 5_000
/** Timestamps are about a second off, or two after a stall of the leader. The rest allows for skew and latency. */
const TOLERANCE_MS = 3_000

const configOf = (client: Client) => client.with({ codec: codecs.text, prefix: CONFIG_PREFIX })

/** Deletes the key if `createRevision` is given, and otherwise puts it. */
async function write(turn: OperationContext, key: string, state: State, createRevision?: number): Promise<void> {
  const { client, id, fraction, passedMs } = turn
  const sentMs = passedMs()
  const acknowledge = (revision: number): void => {
    const made = { id, revision, sentMs, ackedMs: passedMs(), ...(createRevision !== undefined && { createRevision }) }
    state.writes.set(revision, made)
    state.latest.set(key, made)
  }
  try {
    if (createRevision === undefined) {
      const { revision } = await configOf(client).put(key, id.padEnd(fraction(2) < 0.2 ? LARGE_BYTES : 0))
      return acknowledge(revision)
    }
    const { revision, deleted } = await client.deleteRange({ key: CONFIG_PREFIX + key })
    if (deleted > 0) acknowledge(revision)
  } catch (error) {
    if (isUnknownOutcome(error)) state.inDoubt.add(key)
    throw error
  }
}

/** Checks a key against its last write. Resolves with the revision that created it, if it exists. */
async function read(client: Client, key: string, state: State): Promise<number | undefined> {
  const last = state.latest.get(key)
  const entry = await configOf(client).get(key)
  const found = entry?.value.trimEnd()
  if (last === undefined || state.inDoubt.has(key) || last.revision <= state.untilRevision) return entry?.createRevision
  const isDeletion = last.createRevision !== undefined
  // An undo does not notice a missing key that is created and deleted again while its transaction is under way.
  const mayReturn = state.untilRevision > 0 && (last.createRevision ?? 0) > state.untilRevision
  if (found !== (isDeletion ? undefined : last.id) && !mayReturn)
    state.stage.problems.push(
      `live-writer: ${key} is ${found ?? 'gone'} after ${last.id} ${isDeletion ? 'deleted' : 'wrote'} it at ${last.revision}`,
    )
  return entry?.createRevision
}

async function checkTimestamps(client: Client, { stage, writes }: State): Promise<void> {
  for await (const { kv, timeMs } of client.history({ prefix: CONFIG_PREFIX })) {
    const made = writes.get(kv.modRevision)
    if (made === undefined || timeMs === undefined) continue
    const datedMs = timeMs - EPOCH_MS
    // A new leader may not know the time yet. If it fails too, its first writes are dated before the outage.
    const followsOutage = (): boolean =>
      [...writes.values()].every(({ ackedMs }) => ackedMs < datedMs + TOLERANCE_MS || ackedMs > made.sentMs - 1_000)
    const isEarly = datedMs < made.sentMs - TOLERANCE_MS && !followsOutage()
    if (!isEarly && datedMs <= made.ackedMs + TOLERANCE_MS) continue
    const between = `${made.sentMs.toFixed(0)} and ${made.ackedMs.toFixed(0)} ms`
    return void stage.problems.push(`timestamps: ${made.id} was written between ${between}, and is dated ${datedMs} ms`)
  }
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'config',
  summary: 'each client writes its own keys and reads them back',
  begin: (stage) => ({
    stage,
    clocks: watchClocks(stage),
    writes: new Map(),
    latest: new Map(),
    inDoubt: new Set(),
    untilRevision: 0,
  }),
  async act(turn, state) {
    const { client, id, number, fraction, integer } = turn
    const key = `${id.slice(0, id.lastIndexOf('-'))}/${Math.floor(number / EACH)}/${integer(1, KEYS_PER_CLIENT)}`
    // Always read first: the write would hide that an undo has overwritten the one before.
    const createRevision = await read(client, key, state)
    if (fraction(0) < WRITE_CHANCE)
      await write(turn, key, state, fraction(3) < DELETE_CHANCE ? createRevision : undefined)
  },
  async settle(client, state) {
    for (const key of state.latest.keys()) await read(client, key, state)
    if (state.clocks.isRight()) await checkTimestamps(client, state)
    state.clocks.stop()
  },
  check: () => [],
}

export const CONFIG: MixedWorkload = {
  name: TEMPLATE.name,
  weight: 2,
  start(stage, { clients }) {
    const hooks = startTemplate(TEMPLATE, stage, clients, TEMPLATE.name)
    const mark = () => ({ until: (untilRevision: number) => void (hooks.state.untilRevision = untilRevision) })
    return { ...hooks, revertible: { prefix: CONFIG_PREFIX, mark } }
  },
}
