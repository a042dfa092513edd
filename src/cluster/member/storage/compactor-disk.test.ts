/** Compactions that a disk forces, this server's or a follower's. They cannot be undone, so each must be needed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { failure } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import type { OversizedSnapshot } from '../../../replication/replica/index.ts'
import { fakeCompactor } from './compactor.testkit.ts'
import { Compactor, type CompactorHost } from './compactor.ts'

const WORD = 'compactor-disk'
const LIVE_BYTES = 1_000

/** Each revision supersedes `revisionBytes`. Scans, compactions and removals finish when the test runs `pending`. */
class Space {
  readonly compactor: Compactor
  readonly pending: (() => void)[] = []
  readonly rules: { readonly hasRetention: boolean; readonly isLearner: boolean; readonly isVoter: boolean }
  store: ReturnType<Space['newStore']>
  pinned: number | undefined
  snapshots: OversizedSnapshot[] = []
  tooLarge: OversizedSnapshot | undefined
  failures = 0
  onProposed: (revision: number) => void = () => {}

  constructor(dice: Dice) {
    this.store = this.newStore(dice)
    this.rules = { hasRetention: dice.chance(0.15), isLearner: dice.chance(0.15), isVoter: dice.chance(0.8) }
    this.pinned = dice.chance(0.3) ? dice.between(1, this.store.revision) : undefined
    const limits = this.rules.hasRetention ? undefined : { quotaBytes: 1e12 }
    const world = { clock: manualClock(), diagnostics: { log() {} } } as never
    this.compactor = fakeCompactor(world, () => this.store, {
      rules: { retention: undefined, limits, isShard: false },
      store: () => this.store,
      pin: () => (this.pinned === undefined ? undefined : ({ revision: this.pinned } as never)),
      countsForDisk: () => !this.rules.isLearner,
      oversizedSnapshots: () => this.snapshots,
      isVoter: () => this.rules.isVoter,
      onSnapshotTooLarge: (snapshot) => void (this.tooLarge = snapshot),
      scan: this.#scan,
      compact: this.#compact,
      whenRemoved: (_revision, callback) => void this.pending.push(() => (this.remove(), callback())),
    })
  }

  newStore(dice: Dice) {
    const sizes = { revision: dice.between(2, 200), revisionBytes: dice.between(1, 20), addedBytes: 0, changeCount: 0 }
    const store = {
      ...sizes,
      compactedRevision: 0,
      removedTo: 0,
      supersededBytes: (): number => store.revision * store.revisionBytes,
      oldVersionsRemovedTo: (): number => store.removedTo,
    }
    return store
  }

  /** What a compaction can remove. */
  historyBytes(after: number = this.store.compactedRevision): number {
    return Math.max(0, (this.pinned ?? this.store.revision) - after) * this.store.revisionBytes
  }

  storedBytes(after: number = this.store.removedTo): number {
    return LIVE_BYTES + (this.store.revision - after) * this.store.revisionBytes
  }

  remove(): void {
    this.store.removedTo = this.store.compactedRevision
  }

  readonly #scan: CompactorHost['scan'] = (done) => {
    const { revision, revisionBytes } = this.store
    const between = (after: number, through: number) => {
      const count = Math.max(0, Math.min(through, revision) - after)
      return { sizeBytes: count * revisionBytes, halfway: after + Math.ceil(count / 2) }
    }
    const scan = { storedBytes: this.storedBytes(), sizes: { between } }
    this.pending.push(() => done(scan))
    return () => assert.fail('no write waits for the quota')
  }

  readonly #compact: CompactorHost['compact'] = ({ revision }, done) => {
    assert.ok(!this.rules.hasRetention, 'a retention is binding')
    assert.ok(revision > this.store.compactedRevision && revision <= (this.pinned ?? this.store.revision))
    assert.equal(this.store.removedTo, this.store.compactedRevision, 'the last compaction may free enough')
    this.onProposed(revision)
    const hasFailed = this.failures-- > 0
    if (!hasFailed) this.store.compactedRevision = revision
    this.pending.push(() => done(hasFailed ? failure('no-leader', 'there is no leader') : undefined))
  }
}

function checkDisk(dice: Dice, reach: Reach): void {
  const spaces = dice.list(1, 4, () => new Space(dice))
  const yielding = spaces.filter(({ rules }) => !rules.hasRetention && !rules.isLearner)
  const totalBytes = (): number => yielding.reduce((sum, space) => sum + space.historyBytes(), 0)
  const budgetBytes = dice.between(50, 3_000)
  for (const space of spaces)
    space.onProposed = (revision) => {
      reach('compacts')
      assert.ok(yielding.includes(space) && totalBytes() >= budgetBytes, 'the histories exceed their budget')
      assert.ok(space.historyBytes(revision) >= space.historyBytes() / 2 - space.store.revisionBytes, 'half stays')
      assert.ok(
        spaces.every(({ pending }) => pending.length === 0),
        'one at a time',
      )
    }
  const compactors = spaces.map(({ compactor }) => compactor)
  for (let round = 0; round < 6; round++) {
    for (let step = 0; Compactor.fitIntoDisk(compactors, budgetBytes); step++) {
      assert.ok(step < 500, 'it ends')
      for (const { pending } of dice.subset(spaces)) pending.shift()?.()
    }
    assert.ok(totalBytes() < budgetBytes * (9 / 8), `${totalBytes()} bytes remain for a budget of ${budgetBytes}`)
    const space = dice.pick(...spaces)
    const change = dice.pick('writes', 'snapshot', 'compaction', 'failure')
    if (change === 'snapshot') Object.assign(space, { store: space.newStore(dice), pinned: undefined })
    if (change === 'compaction') space.store.compactedRevision = space.pinned ?? space.store.revision
    if (change === 'failure') space.failures = 1
    if (change !== 'snapshot') dice.pick(...spaces).store.revision += dice.between(0, 200)
  }
}

test('the histories of a disk are halved until they fit, within their pins and retentions', async () => {
  await checkCases({ word: WORD, count: 300, reaches: ['compacts'] }, checkDisk)
})

function checkSnapshot(dice: Dice, reach: Reach): void {
  const space = new Space(dice)
  const { store, rules, compactor, pending } = space
  const roomBytes = dice.between(LIVE_BYTES - 100, space.storedBytes() + 100)
  const snapshot = { to: 2n, roomBytes, isRepeated: dice.chance(0.8) } as OversizedSnapshot
  Object.assign(space, { snapshots: [snapshot], failures: dice.pick(0, 0, 1) })
  const mayCompact = snapshot.isRepeated && rules.isVoter && !rules.hasRetention
  const canFit = space.storedBytes(space.pinned ?? store.revision) < roomBytes
  space.onProposed = (revision) => {
    reach('compacts')
    assert.ok(mayCompact && canFit && space.storedBytes() > roomBytes && space.storedBytes(revision) <= roomBytes)
  }
  compactor.checkSnapshots()
  // Another server's compaction, during the scan.
  if (dice.chance(0.3)) store.compactedRevision = dice.between(0, space.pinned ?? store.revision)
  for (let poll = 0; poll < 10; poll++) {
    pending.shift()?.()
    if (poll > 1) space.remove()
    compactor.checkSnapshots()
  }
  const fits = space.storedBytes() <= roomBytes
  if (mayCompact && canFit) assert.ok(fits && space.tooLarge === undefined)
  else assert.equal(space.tooLarge !== undefined, snapshot.isRepeated && !(mayCompact && fits))
  space.snapshots = []
  compactor.checkSnapshots()
  assert.equal(space.tooLarge, undefined)
}

test('history is compacted for a snapshot only if a voter has rejected it twice, and it then fits', async () => {
  await checkCases({ word: WORD, count: 500, reaches: ['compacts'] }, checkSnapshot)
})
