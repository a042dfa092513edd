/** Shows a backfill random states of the cluster. It may be ready only for a reason, and must be once it has one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../platform/base/cases.testkit.ts'
import { err, failure, memberId, ok, text, utf8, type Done } from '../platform/base/index.ts'
import { createTasks } from '../platform/tasks/index.ts'
import type { World } from '../platform/world/index.ts'
import { manualClock } from '../platform/world/manual-clock.testkit.ts'
import type { Pending } from './backfill-state.ts'
import { startBackfill } from './backfill.ts'

const OWN_FILE = '2a\n'
const REPAIRS = [
  'complete',
  'copying',
  'waiting',
  'no-vote',
  'no-margin',
  'no-quorum',
  'no-target',
  'no-source',
] as const

function drawRisks(dice: Dice): readonly Pending[] {
  const trouble = dice.pick(REPAIRS, ['no-source', 'no-source', 'complete'] as const)
  const sets = [
    { name: 'a', kind: 'strong' },
    { name: 'b', kind: 'available' },
    { name: 'blobs', kind: 'blobs', group: 0 },
    { name: 'blobs', kind: 'blobs', group: 1 },
  ] as const
  return sets.map((set) => {
    const repair = dice.chance(0.4) ? 'complete' : dice.pick(...trouble)
    return Object.assign({ repair, isMoving: repair === 'copying' }, set)
  })
}

function start(dice: Dice) {
  const clock = manualClock()
  const it = {
    file: dice.pick(undefined, undefined, undefined, undefined, OWN_FILE, '2b\n', '') as string | undefined,
    risks: drawRisks(dice),
    isCurrent: true,
    isDiskFull: false,
    isAnnounced: false,
    hasVote: dice.chance(0.5),
    electionTimeoutMs: dice.pick(200, 1_000, 2_000),
  }
  const reads: (() => void)[] = []
  const disk = {
    readWhole: (_path: string, _maxBytes: number, done: Done<Uint8Array>) =>
      reads.push(() => done(it.file === undefined ? err(failure('not-found', '')) : ok(utf8(it.file)))),
    replace(_path: string, [content]: readonly [Uint8Array], done: Done<void>) {
      if (!it.isDiskFull) it.file = text(content)
      done(it.isDiskFull ? err(failure('disk-full', '')) : ok())
    },
  }
  const endOfTurn = (callback: () => void): unknown => clock.setTimer(0, callback)
  const world = { clock, disk, random: dice, diagnostics: { log() {} }, endOfTurn } as unknown as World
  const backfill = startBackfill({
    world,
    tasks: createTasks(world),
    self: memberId(0x2an),
    name: 'self',
    dataDirectory: 'data',
    electionTimeoutMs: it.electionTimeoutMs,
    isCurrent: () => it.isCurrent,
    risks: () => it.risks,
    hasVote: () => it.hasVote,
    announce: (isRunning) => void (it.isAnnounced = isRunning),
    downNames: () => [],
    pollJoining: (done) => done(),
    warn() {},
  })
  assert.equal(it.isAnnounced, !it.hasVote, 'a restart does not disturb placement')
  for (const read of reads) read()
  return { it, clock, backfill }
}

const keyOf = ({ name, group }: Pending): string => `${name} ${group}`

/** Counts in polls, which are a second apart. */
class Model {
  isFinished: boolean
  isReady = false
  readonly #patience: number
  /** What was missing at the last release. */
  #only: readonly string[] | undefined
  #missing = 0
  /** For how long all that is missing has had no source, without any progress. */
  #sourceless: number | undefined

  constructor(isFinished: boolean, electionTimeoutMs: number) {
    this.isFinished = isFinished
    this.#patience = Math.max(10, electionTimeoutMs / 100)
  }

  poll(risks: readonly Pending[] | undefined): void {
    if (risks === undefined) {
      if (this.#sourceless !== undefined) this.#sourceless = 0
      return
    }
    const missing = risks.filter((one) => one.repair !== 'complete' && this.#only?.includes(keyOf(one)) !== false)
    const isSourceless = missing.every(({ repair }) => repair === 'no-source')
    const waited = missing.length < this.#missing ? 0 : (this.#sourceless ?? -1) + 1
    this.#sourceless = isSourceless ? waited : undefined
    this.#missing = missing.length
    this.isFinished ||= missing.length === 0
    this.isReady = isSourceless && (this.isReady || waited >= this.#patience)
    if (this.isReady) this.#only = missing.map(keyOf)
  }
}

function checkBackfill(dice: Dice, reach: Reach): void {
  const { it, clock, backfill } = start(dice)
  const model = new Model(it.file === OWN_FILE, it.electionTimeoutMs)
  const poll = (): void => {
    clock.advance(1_000)
    model.poll(it.isCurrent ? it.risks : undefined)
    const isReady = model.isFinished || model.isReady
    reach(model.isFinished ? 'finished' : isReady ? 'released' : 'holding')
    assert.equal(backfill.problem() === undefined, isReady)
    assert.equal(it.isAnnounced, !isReady)
    assert.equal(it.file === OWN_FILE, model.isFinished, 'only the end outlasts a restart')
    const canCopy = it.risks.some(({ repair }) => !['complete', 'no-vote', 'no-source'].includes(repair))
    assert.equal(backfill.hasCopied(), model.isFinished || !canCopy)
  }
  for (let rounds = 0; rounds < 8 && (rounds < 2 || !model.isFinished); rounds++) {
    for (let polls = dice.pick(1, 6, 6, 12); polls > 0; polls--) poll()
    it.isCurrent = dice.chance(0.8)
    if (dice.chance(0.6)) it.risks = drawRisks(dice)
    if (!dice.chance(0.08)) continue
    it.isDiskFull = dice.chance(0.5)
    backfill.release((saved) => assert.equal(saved.ok, !it.isDiskFull))
    model.isFinished ||= !it.isDiskFull
    it.isDiskFull = false
  }
}

test('a new server is ready once no data is missing, or the rest has long had no source', async () => {
  await checkCases({ word: 'backfill.test', count: 300, reaches: ['finished', 'released', 'holding'] }, checkBackfill)
})
