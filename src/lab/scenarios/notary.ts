/**
 * Notary scenario: a notary signs a Merkle tree of a space's changes through full disks, kills, power losses and server
 * faults. It must always restart, never publish two roots for one tree size, and end up signing exactly the space's
 * changes.
 */
import { crc32, SkeinError, utf8 } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import {
  beginTree,
  follow,
  type Journal,
  oldestRevision,
  openJournal,
  readTreeMetadata,
} from '../../ops/notary/index.ts'
import { hashOfChange, noteKey } from '../../ops/proof/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Stage } from '../run-case.ts'
import { type Draws, drawsOf } from '../sim/keyed-random.ts'
import type { Scenario } from '../scenario.ts'
import { deadlineAfter } from './deadline.ts'
import { type ScenarioTemplate, scenarioFrom, type OperationContext } from './scenario-template.ts'

const DIRECTORY = 'tree'
const KEYS = 5
const DELETED = 0.15
const TIMEOUT_MS = 3_000
/** Maximum durations of the alternating phases in which the notary's disk has free space and is full. */
const FREE_SPACE_MS = 1_500
const FULL_MS = 2_500
const MAX_FREE_BYTES = 2_048
const COPYING = 0.3
const MAX_UPTIME_MS = 3_000
const MAX_DOWNTIME_MS = 300
const RETRY_MS = 500
const POLL_MS = 100
const WAIT_LIMIT_MS = 25_000

/** A fake key for signing the notary's checkpoints; the signatures only need to be deterministic. */
const SIGNATURE = {
  key: noteKey('notary', new Uint8Array(32)),
  sign: (text: Uint8Array): Uint8Array => utf8(String(crc32(text))),
} as const

type State = {
  readonly stage: Stage
  readonly draws: Draws
  readonly problems: string[]
  /** The Merkle root hash that the notary published for each tree size. */
  readonly roots: Map<string, string>
  journal: Journal | undefined
  signed: number
  lives: number
  full: number
  /** True once faults on the notary have stopped. */
  isSpared: boolean
}

async function write({ client, id, fraction, integer }: OperationContext): Promise<void> {
  const key = `k${integer(0, KEYS)}`
  if (fraction(1) < DELETED) await client.deleteRange({ prefix: key })
  else await client.put(key, id)
}

/**
 * Records a checkpoint that the notary signed, and reports a problem if an earlier one of the same tree size had
 * another root hash.
 */
function recordCheckpoint(state: State, { checkpoint, size }: Journal): void {
  const [, signedSize = '', root = ''] = checkpoint.split('\n')
  const before = state.roots.get(signedSize) ?? root
  state.roots.set(signedSize, root)
  state.signed = Math.max(state.signed, size)
  if (before !== root) state.problems.push(`notary: two roots were signed for ${signedSize} changes`)
}

async function open(state: State, { disk }: World, first: number): Promise<Journal> {
  const begun = await readTreeMetadata(disk, DIRECTORY)
  const note = begun ?? ({ format: 1, origin: SIGNATURE.key.name, space: 'default', first } as const)
  if (begun === undefined) {
    await new Promise<void>((resolve) => disk.makeDirectory(DIRECTORY, () => resolve()))
    await beginTree(disk, DIRECTORY, note, SIGNATURE)
  }
  const journal = await openJournal(disk, DIRECTORY, note, SIGNATURE)
  if (journal.size < state.signed)
    state.problems.push(`notary: ${state.signed} changes were signed, and ${journal.size} are left`)
  recordCheckpoint(state, journal)
  return journal
}

/** One incarnation of the notary: follows the space as `skein notary` does, retrying after errors. */
async function live(state: State, world: World, first: number): Promise<never> {
  const { clock } = world
  const { cluster, problems } = state.stage
  const pause = async (): Promise<void> => new Promise((resolve) => void clock.setTimer(RETRY_MS, resolve))
  const { signal } = new AbortController()
  for (let journal: Journal | undefined; ; await pause()) {
    const client = connectClient(world, { ...cluster.access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS })
    try {
      if (journal === undefined || journal.failed) journal = await open(state, world, first)
      state.journal = journal
      const onSigned = (): void => journal && recordCheckpoint(state, journal)
      await follow({ client, journal, clock, signal, onSigned, onDiskFull() {} })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      const { code, message } = error
      // A full disk may prevent the notary from opening its Merkle tree. Once it is open, only cluster errors are
      // expected.
      const isExpected = journal === undefined ? code === 'disk-full' : error.retryable || code === 'wrong-cluster'
      if (!isExpected) problems.push(`notary: it does not resume: ${code}: ${message}`)
    }
    client.close()
  }
}

async function killNowAndThen(state: State, first: number): Promise<void> {
  const { stage, draws } = state
  const { simulation } = stage
  const notary = simulation.process('notary')
  for (; ; state.lives++) {
    const item = state.lives * 4
    void live(state, notary.world, first)
    await simulation.sleep(draws.fraction(item) * MAX_UPTIME_MS)
    if (state.isSpared) return
    notary.crash({ keepWrites: draws.fraction(item + 1) < 0.5 })
    await simulation.sleep(draws.fraction(item + 2) * MAX_DOWNTIME_MS)
    notary.restart()
  }
}

async function fillNowAndThen(state: State): Promise<void> {
  const { simulation, seed } = state.stage
  const { disk } = simulation.process('notary')
  const draws = drawsOf(seed, 'notary', 'disk')
  for (let item = 0; !state.isSpared; item += 4) {
    await simulation.sleep(draws.fraction(item) * FREE_SPACE_MS)
    const spareBytes = Math.floor(draws.fraction(item + 1) ** 4 * MAX_FREE_BYTES)
    const copiesOnWrite = draws.fraction(item + 2) < COPYING
    const end = disk.impair({ capacityBytes: disk.usedBytes + spareBytes, copiesOnWrite })
    await simulation.sleep(draws.fraction(item + 3) * FULL_MS)
    end()
    if (disk.fullAtMs > 0) state.full++
  }
}

/** Compares the changes that the notary signed with the space's watch history. */
async function compare(client: Client, { journal }: State, last: number): Promise<readonly string[]> {
  if (journal === undefined) return ['notary: there is no tree']
  const signed: string[] = []
  for await (const { revision, hash } of journal.between(0, last)) signed.push(`${revision} ${hash.join()}`)
  const there: string[] = []
  const { first } = journal.note
  for await (const { events, revision } of client.watch({ prefix: '', startRevision: first })) {
    for (const { type, kv } of events) {
      const { key, value, modRevision } = kv
      const hash = hashOfChange(type === 'put' ? { key, value, revision: modRevision } : { key, revision: modRevision })
      there.push(`${modRevision} ${hash.join()}`)
    }
    if (revision >= last) break
  }
  const other = there.findIndex((change, i) => change !== signed[i])
  if (other < 0 && signed.length === there.length) return []
  const at = other < 0 ? there.length : other
  return [`notary: change ${at} of ${there.length} is not among the ${signed.length} that were signed`]
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'notary',
  summary: 'a notary whose disk sometimes fills up is killed repeatedly, and signs exactly what was written',
  begin: (stage) => ({
    stage,
    draws: drawsOf(stage.seed, 'notary', 'lives'),
    problems: [],
    roots: new Map(),
    journal: undefined,
    signed: 0,
    lives: 0,
    full: 0,
    isSpared: false,
  }),
  async prepare(client, state) {
    const first = await oldestRevision(client)
    void killNowAndThen(state, first)
    void fillNowAndThen(state)
  },
  act: write,
  async settle(client, state, sleep) {
    state.isSpared = true
    const { header } = await client.put('last', 'last')
    const last = header?.revision ?? 0
    const isLate = deadlineAfter(WAIT_LIMIT_MS, sleep)
    while ((state.journal?.revision ?? 0) < last && !isLate()) await sleep(POLL_MS)
    state.problems.push(...(await compare(client, state, last)))
  },
  check: ({ problems }) => problems,
  tally: ({ signed, lives, full }) => ({ signed, lives, full }),
}

export const NOTARY: Scenario = scenarioFrom(TEMPLATE)
