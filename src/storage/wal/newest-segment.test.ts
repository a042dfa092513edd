import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base, entries, G1, hardState, Rig } from './log.testkit.ts'

const NOTE = 'newest'

function withSegments(name: string): Rig {
  const rig = new Rig(name, { segmentBytes: 16 * 1024 })
  rig.open()
  rig.append([{ group: G1, base: base(0, 0), hardState: hardState(1, 0, 0) }])
  for (let index = 1; index <= 30; index++) rig.append([{ group: G1, entries: entries(index, index, 1, 3000) }])
  return rig
}

function remove(rig: Rig, name: string): void {
  rig.must<void>((done) => rig.machine.world.disk.remove(`log/${name}`, done))
  rig.must<void>((done) => rig.machine.world.disk.syncDirectory('log', done))
}

test('a WAL missing its newest segment is rejected, and the error names it', () => {
  const rig = withSegments('without the newest')
  rig.crash()
  const newest = rig.files().at(-1) ?? ''
  remove(rig, newest)
  const opened = rig.tryOpen()
  assert.ok(!opened.ok)
  assert.equal(opened.error.code, 'log-damaged')
  assert.equal(opened.error.details?.['file'], `log/${newest}`)
})

test('opening a WAL from an older version records its newest segment', () => {
  const rig = withSegments('of an earlier version')
  rig.crash()
  remove(rig, NOTE)
  rig.open()
  rig.crash()
  remove(rig, rig.files().at(-1) ?? '')
  const opened = rig.tryOpen()
  assert.equal(!opened.ok && opened.error.code, 'log-damaged')
})

test('a newest-segment file that names no segment is corruption', () => {
  const rig = withSegments('a damaged note')
  rig.crash()
  rig.put(NOTE, new Uint8Array(20))
  const opened = rig.tryOpen()
  assert.equal(!opened.ok && opened.error.details?.['file'], `log/${NOTE}`)
})

test('whenever the power fails, everything acknowledged is there, and the log opens', () => {
  let rotations = 0
  for (let seed = 0; seed < 60; seed++) {
    const rig = withSegments(`power ${seed}`)
    const before = rig.files().length
    let acknowledged = 30
    for (let index = 31; index <= 37; index++) {
      rig.log.append([{ group: G1, entries: entries(index, index, 1, 3000) }], () => (acknowledged = index))
      rig.rest(0.2 + 0.05 * seed)
    }
    rig.crash()
    if (rig.files().length > before) rotations++
    const [group] = rig.open().recovered
    assert.ok((group?.lastIndex ?? 0) >= acknowledged, `seed ${seed}`)
  }
  assert.ok(rotations > 5, `${rotations} began a segment`)
})
