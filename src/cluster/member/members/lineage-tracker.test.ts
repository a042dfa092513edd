/** Runs the processes of one directory with random peers, disk failures and crashes, and takes copies of it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { concatBytes, crc32, err, failure, memberId, ok } from '../../../platform/base/index.ts'
import type { Done, MemberId, Result } from '../../../platform/base/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { LINEAGE_MARK, type LineageMark, type StoredLineage } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import type { Identity } from './identity.ts'
import { openLineage } from './lineage-file.ts'
import { LineageTracker } from './lineage-tracker.ts'
import { lacksMark } from './lineage.ts'

const word = 'lineage-tracker'
const INSTANCE = new Uint8Array(16).fill(7)
const STRANGER = memberId(99n)

const identityOf = (incarnation: bigint, instance = INSTANCE) => ({ instance, incarnation, member: 1n }) as Identity

function open(file: Uint8Array | undefined, identity: Identity): Result<StoredLineage> {
  const readWhole = (_path: string, _maxBytes: number, done: Done<Uint8Array>): void =>
    done(file === undefined ? err(failure('not-found', '')) : ok(file))
  const world = { disk: { readWhole }, checksum: crc32, diagnostics: { log() {} } } as unknown as World
  let opened: Result<StoredLineage> | undefined
  openLineage(world, 'data', identity, (result) => (opened = result))
  return opened ?? assert.fail()
}

function lineageIn(file: Uint8Array | undefined, identity = identityOf(1n)): StoredLineage {
  const opened = open(file, identity)
  return opened.ok ? opened.value : assert.fail(opened.error.message)
}

type Directory = { file: Uint8Array | undefined; failureShare: number }

/** A save takes 100 ms, so a crash loses the one under way. */
function startProcess(dice: Dice, directory: Directory, incarnation: bigint, peers: readonly MemberId[]) {
  const clock = manualClock()
  const replace = (_path: string, parts: readonly Uint8Array[], done: Done<void>): unknown =>
    clock.setTimer(100, () => {
      if (dice.chance(directory.failureShare)) return done(err(failure('disk-full', '')))
      directory.file = concatBytes(parts)
      return done(ok())
    })
  const world = { clock, random: dice, disk: { replace }, checksum: crc32, diagnostics: { log() {} }, endOfTurn() {} }
  const sent: { readonly peer: MemberId; readonly mark: LineageMark }[] = []
  const log = { batches: 0 }
  const send = (peer: MemberId, { mark }: { mark: LineageMark }): void => {
    assert.ok(!lacksMark(lineageIn(directory.file), INSTANCE, mark), 'only a durable mark is announced')
    sent.push({ peer, mark })
  }
  const member = {
    world,
    tasks: createTasks(world as unknown as World),
    options: { dataDirectory: 'data' },
    identity: { current: identityOf(incarnation) },
    contact: { processId: 1_000n + incarnation },
    storage: { log: { stats: () => log } },
    transport: { send },
    directory: {
      peers,
      homeServers: () => peers,
      knows: (peer: MemberId) => peers.includes(peer),
      isRemoved: (peer: MemberId) => peer === STRANGER,
      nameOf: String,
      perMember: (collection: unknown) => collection,
    },
    isLeaving: false,
    onEvent() {},
  } as unknown as MemberState
  return { clock, sent, log, member, tracker: new LineageTracker(() => member, member, lineageIn(directory.file)) }
}

const drawPeers = (dice: Dice): readonly MemberId[] => dice.list(1, 4, (i) => memberId(BigInt(i + 2)))

test('a restart has every announced mark, and an earlier copy lacks the later ones', async () => {
  await checkCases({ word, count: 60, reaches: ['copy'] }, (dice, reach) => {
    const directory: Directory = { file: undefined, failureShare: dice.pick(0, 0.3) }
    const peers = drawPeers(dice)
    const announced: LineageMark[] = []
    for (let incarnation = 1n; incarnation <= 3n; incarnation++) {
      const copy = lineageIn(directory.file)
      const { tracker, clock, sent, log } = startProcess(dice, directory, incarnation, peers)
      for (const mark of announced) assert.ok(!tracker.lacks(LINEAGE_MARK.encode(mark)))
      for (let moves = 0; moves < 10; moves++) {
        dice.pick(
          () => tracker.onUp(dice.pick(...peers)),
          () => tracker.advance(),
          () => log.batches++,
        )()
        clock.advance(dice.pick(0, 50, 100, 3_000))
      }
      for (const { mark } of sent) assert.ok(lacksMark(copy, INSTANCE, mark))
      if (sent.length > 0) reach('copy')
      announced.push(...sent.map(({ mark }) => mark))
    }
    const { file } = directory
    if (file === undefined) return
    const damaged = file.with(dice.between(0, file.length - 1), 0xa5)
    for (const mark of announced)
      assert.ok(!lacksMark(lineageIn(damaged, identityOf(4n)), INSTANCE, mark), 'damage is no rollback')
    assert.deepEqual(lineageIn(file, identityOf(1n, new Uint8Array(16))).marks, [], 'another instance starts afresh')
  })
})

test('marks begin after the probation, and follow the WAL', async () => {
  await checkCases({ word, count: 40 }, (dice) => {
    const peers = drawPeers(dice)
    const { tracker, clock, sent, log } = startProcess(dice, { file: undefined, failureShare: 0 }, 1n, peers)
    const [first, ...others] = peers as [MemberId, ...MemberId[]]
    const marksIn = (ms: number): number => (
      clock.advance(ms),
      sent.splice(0).filter(({ peer }) => peer === first).length
    )
    assert.equal(marksIn(dice.pick(0, 70_000)), 0)
    tracker.onUp(first)
    const accepting = dice.subset(others, 0.7)
    for (const peer of accepting) tracker.onUp(peer)
    tracker.advance()
    const isAcceptedByAll = accepting.length === others.length
    assert.deepEqual([marksIn(2_900), marksIn(400)], isAcceptedByAll ? [1, 0] : [0, 1])
    assert.equal(marksIn(50_000), 0)
    log.batches++
    assert.deepEqual([marksIn(5_200), marksIn(50_000), marksIn(16_000)], [1, 0, 1])
    tracker.advance()
    clock.advance(300)
    assert.deepEqual(
      sent.map(({ peer }) => peer),
      [first, ...accepting],
    )
    tracker.onUp(first)
    assert.deepEqual(sent.at(-1), sent[0], 'a peer that reconnects gets the last mark')
  })
})

test('the last mark of each peer outlasts a stop, and that of a new process a crash', async () => {
  await checkCases({ word, count: 60 }, (dice) => {
    const directory: Directory = { file: undefined, failureShare: 0 }
    const peers = drawPeers(dice)
    const { tracker, clock } = startProcess(dice, directory, 1n, peers)
    const last = new Map<MemberId, LineageMark>()
    for (const sequence of dice.list(1, 8, (i) => i + 1)) {
      const peer = dice.pick(STRANGER, ...peers)
      const mark = { instance: INSTANCE, incarnation: 1n, processId: dice.pick(1n, 1n, 2n), sequence }
      tracker.onMark(peer, mark)
      if (peer !== STRANGER) last.set(peer, mark)
      clock.advance(dice.pick(0, 50, 300))
    }
    const isStopped = dice.chance(0.5)
    if (isStopped) tracker.close(() => undefined)
    clock.advance(300)
    const next = startProcess(dice, directory, 2n, peers).tracker
    for (const peer of [STRANGER, ...peers]) {
      const bytes = next.lastMarkOf(peer)
      const decoded = bytes.length === 0 ? undefined : LINEAGE_MARK.decode(bytes)
      const mark = decoded?.ok === true ? decoded.value : undefined
      assert.deepEqual(isStopped ? mark : mark?.processId, isStopped ? last.get(peer) : last.get(peer)?.processId)
    }
  })
})

function checkDisputes(dice: Dice, reach: Reach): void {
  const directory: Directory = { file: undefined, failureShare: 0 }
  const peers = drawPeers(dice)
  const { tracker, clock, member } = startProcess(dice, directory, 1n, peers)
  const [accepted, rejecting] = [new Set<MemberId>(), new Set<MemberId>()]
  const accept = (peer: MemberId): void => {
    tracker.onUp(peer)
    accepted.add(peer)
    rejecting.delete(peer)
    clock.advance(4_000)
  }
  for (const peer of dice.subset(peers, 0.85)) accept(peer)
  for (let moves = 0; moves < 10 && !member.isLeaving; moves++) {
    const [peer, dialledBy] = [dice.chance(0.1) ? STRANGER : dice.pick(...peers), dice.pick('us', 'us', 'them')]
    if (peer !== STRANGER && dice.chance(0.3)) accept(peer)
    else {
      tracker.onDispute(peer, dialledBy)
      if (dialledBy === 'us') rejecting.add(peer)
      const causes = {
        'never accepted': dialledBy === 'us' && !accepted.has(peer),
        majority: 2 * rejecting.size > peers.length,
        'forgotten member': dialledBy === 'them' && peer === STRANGER && accepted.size === 0,
      }
      const cause = Object.entries(causes).find(([, holds]) => holds)?.[0]
      assert.equal(member.isLeaving, cause !== undefined, cause)
      reach(`${cause}`)
    }
  }
  clock.advance(300)
  assert.equal(open(directory.file, identityOf(2n)).ok, !member.isLeaving, 'an outdated directory never starts again')
}

test('a server stops for a peer that never accepted it, or for a majority', async () => {
  await checkCases({ word, count: 200, reaches: ['never accepted', 'majority', 'forgotten member'] }, checkDisputes)
})
