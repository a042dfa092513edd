/** When the WAL runs ahead, and what opens the output gate again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, logIndex, term, type Result } from '../../platform/base/index.ts'
import { withOutputGate, withUngatedDisk, type OutputGate } from '../../platform/world/index.ts'
import type { LogEntry, LogOptions, LogWrite } from './index.ts'
import { G1, Rig } from './log.testkit.ts'

class GatedRig extends Rig {
  readonly gate: OutputGate
  lastIndex = 0

  constructor(options: Partial<LogOptions> = {}) {
    super(1, { segmentBytes: 4 * 1024 * 1024, ...options })
    const world = withOutputGate(this.machine.world)
    this.gate = world.outputGate
    this.takes(0.3)
    this.open(withUngatedDisk(world))
    this.append([{ group: G1, base: this.baseAt(0) }])
    for (let writes = 0; writes < 20; writes++) this.append(this.next())
  }

  takes(syncMs: number): void {
    const { disk } = this.machine
    disk.profile = { ...disk.profile, syncMinMs: syncMs, syncMaxMs: syncMs }
  }

  baseAt(index: number) {
    return { index: logIndex(index), term: term(Math.min(index, 1)), config: EMPTY }
  }

  next(sizeBytes = 10): readonly LogWrite[] {
    const index = logIndex(++this.lastIndex)
    return [{ group: G1, entries: [{ index, term: term(1), type: 'normal', data: new Uint8Array(sizeBytes) }] }]
  }

  /** Returns at `done`, with whether the gate is shut then. */
  runsAhead(sizeBytes?: number): boolean {
    return this.settle<boolean>((done) => this.log.append(this.next(sizeBytes), () => done(this.gate.isShut), true))
  }

  awaitOpen(): void {
    this.settle<void>((done) => this.gate.pass(done))
    this.rest(1)
  }

  failures(): readonly string[] {
    return this.simulation.findings.map(({ violation }) => violation.invariant)
  }
}

test('an append that runs ahead is durable when the gate opens, and a read of it waits for that', () => {
  const rig = new GatedRig()
  assert.ok(rig.runsAhead())
  const index = logIndex(rig.lastIndex)
  const read = rig.settle<Result<readonly LogEntry[]>>((done) => rig.log.read(G1, index, index, 100, done))
  assert.deepEqual([read.ok && read.value.length, rig.gate.isShut, rig.log.stats().batchesAhead], [1, false, 1])
  assert.ok(rig.runsAhead())
  rig.settle<void>((done) => rig.gate.pass(done))
  rig.crash()
  assert.equal(rig.open().recovered[0]?.lastIndex, rig.lastIndex)
})

test('a batch runs ahead only if each of its appends may', () => {
  const rig = new GatedRig()
  const wasShut: boolean[] = []
  for (const mayRunAhead of [false, true]) rig.log.append(rig.next(), () => wasShut.push(rig.gate.isShut), mayRunAhead)
  rig.rest(10)
  assert.deepEqual(wasShut, [false, false])
})

test('a large batch does not run ahead, nor one that grows the file', () => {
  const rig = new GatedRig()
  assert.ok(!rig.runsAhead(20_000))
  const sizeBytes = rig.log.sizeBytes()
  let ranAhead = true
  while (rig.log.sizeBytes() === sizeBytes) {
    assert.ok(ranAhead)
    ranAhead = rig.runsAhead()
    rig.awaitOpen()
  }
  assert.ok(!ranAhead)
})

test('one slow write switches running ahead off, until the disk has been fast again', () => {
  const rig = new GatedRig()
  rig.takes(3)
  assert.ok(rig.runsAhead())
  rig.awaitOpen()
  rig.takes(0.3)
  let writes = 0
  while (writes < 100 && !rig.runsAhead()) writes++
  assert.equal(writes, 16)
})

test('a disk with little room does not run ahead', () => {
  assert.ok(!new GatedRig({ freeBytes: () => 100_000_000 }).runsAhead())
})

test('the gate stays shut on a full disk, also after a compaction is written, until the retry succeeds', () => {
  const rig = new GatedRig()
  let writes = 0
  rig.machine.disk.fault = (operation) => (operation === 'write' && ++writes !== 2 ? 'disk-full' : undefined)
  assert.ok(rig.runsAhead())
  const { batches } = rig.log.stats()
  rig.log.compact(G1, rig.baseAt(5))
  rig.rest(1_000)
  assert.deepEqual([rig.log.stats().batches - batches, rig.gate.isShut, rig.fullness], [1, true, [true]])
  rig.machine.disk.fault = undefined
  rig.settle<void>((done) => rig.gate.pass(done))
  rig.crash()
  assert.equal(rig.open().recovered[0]?.lastIndex, rig.lastIndex)
})

for (const [title, act] of [
  ['the server stops if the disk refuses a batch that ran ahead for seconds', (rig: Rig) => rig.rest(6_000)],
  ['the server stops if the WAL closes with such a batch unwritten', (rig: Rig) => rig.log.close(assert.fail)],
] as const)
  test(title, () => {
    const rig = new GatedRig()
    rig.machine.disk.fault = (operation) => (operation === 'write' ? 'disk-full' : undefined)
    assert.ok(rig.runsAhead())
    act(rig)
    rig.rest(10)
    assert.deepEqual([rig.failures(), rig.gate.isShut], [['log-ahead-failed'], true])
  })
