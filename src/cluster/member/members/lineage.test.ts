import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LINEAGE_MARK, LINEAGE_MARK_BYTES, type Lineage, type LineageMark } from '../../../protocol/wire/index.ts'
import { lacksMark, losesDispute, MAX_PROCESSES, withMark, type Dispute } from './lineage.ts'

const instance = new Uint8Array(16)
const NEW: Lineage = { marks: [], knownFrom: 0n }

/** Two marks of each of `count` processes, from the incarnation `first` on. */
const marksOf = (first: number, count: number, idOffset: number): LineageMark[] =>
  Array.from({ length: 2 * count }, (_, i) => {
    const incarnation = BigInt(first + Math.floor(i / 2))
    return { instance, incarnation, processId: incarnation + BigInt(idOffset), sequence: 1 + (i % 2) }
  })

test('a directory has all of its own marks, and none that its copy made', () => {
  const original = marksOf(1, 4, 0)
  for (let shared = 0; shared <= original.length; shared++) {
    for (const starts of [0, 1, 10]) {
      const own = [...original.slice(0, shared), ...marksOf(Math.ceil(shared / 2) + 1, starts, 1_000)]
      const copy = own.reduce(withMark, NEW)
      for (const mark of own) assert.equal(lacksMark(copy, instance, mark), false)
      for (const mark of original.slice(shared)) assert.equal(lacksMark(copy, instance, mark), true)
    }
  }
})

test('a lineage is bounded, and only the marks that it has forgotten pass unchecked', () => {
  const marks = marksOf(1, MAX_PROCESSES + 5, 0)
  const lineage = marks.reduce(withMark, NEW)
  assert.equal(lineage.marks.length, MAX_PROCESSES)
  for (const mark of marks) assert.equal(lacksMark(lineage, instance, mark), false)
  for (const mark of marksOf(1, 9, 1_000)) assert.equal(lacksMark(lineage, instance, mark), mark.incarnation > 5n)
})

test('a mark fits the handshake, and says nothing about another instance', () => {
  const [mark = assert.fail()] = marksOf(1, 1, 0)
  assert.equal(LINEAGE_MARK.encode(mark).length, LINEAGE_MARK_BYTES)
  assert.equal(lacksMark(NEW, new Uint8Array(16).fill(1), mark), false)
})

test('neither a known dialler nor a minority that has changed its mind stops a server', () => {
  const dispute: Dispute = {
    dialledBy: 'us',
    isKnownPeer: true,
    wasAccepted: false,
    isEstablished: false,
    homeServers: 2,
    rejecting: 1,
  }
  const cases: readonly [Partial<Dispute>, boolean][] = [
    [{}, true],
    [{ isEstablished: true }, true],
    [{ wasAccepted: true }, false],
    [{ wasAccepted: true, rejecting: 2 }, true],
    [{ dialledBy: 'them' }, false],
    [{ dialledBy: 'them', isKnownPeer: false }, true],
    [{ dialledBy: 'them', isKnownPeer: false, isEstablished: true }, false],
  ]
  for (const [change, stops] of cases)
    assert.equal(losesDispute({ ...dispute, ...change }), stops, JSON.stringify(change))
})
