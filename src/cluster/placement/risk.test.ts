import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, type MemberId } from '../../platform/base/index.ts'
import { riskOf, type ReplicaSet, type Risk } from './risk.ts'

/** Each digit is a server. Server 1 is the absent one. */
type Given = Partial<Record<'complete' | 'leaving' | 'joining' | 'eligible' | 'down' | 'full' | 'learners', string>> &
  Partial<Pick<ReplicaSet, 'wanted' | 'blocker'>>

const ids = (digits = ''): MemberId[] => Array.from(digits, (digit) => memberId(BigInt(digit)))

function risk(kind: ReplicaSet['kind'], given: Given): Risk {
  const { complete = '123', eligible = '123', wanted = 3, leaving, joining, down, full, blocker } = given
  return riskOf(
    {
      name: '',
      kind,
      wanted,
      blocker,
      complete: ids(complete),
      leaving: ids(leaving),
      joining: ids(joining),
      awaitingVote: ids(given.learners),
    },
    { eligible: ids(eligible), isUp: (id) => !ids(down).includes(id), isFull: (id) => ids(full).includes(id) },
    (id) => id === 1n,
  )
}

const KINDS = ['strong', 'available', 'blobs'] as const
/** What a stop waits for, by kind. */
const awaited = (given: Given): string =>
  KINDS.map((kind) => risk(kind, given))
    .map(({ loses, canSpare }) => (canSpare && loses) || '-')
    .join(' ')
const repairs = (given: Given): string =>
  KINDS.map((kind) => risk(kind, { eligible: '234', down: '1', ...given }).repair).join(' ')

test('a stop is measured against the wanted replicas', () => {
  assert.equal(awaited({}), '- - -')
  assert.equal(awaited({ complete: '1' }), 'quorum quorum quorum')
  assert.equal(awaited({ complete: '12', joining: '3' }), 'quorum redundancy redundancy')
  assert.equal(awaited({ down: '3' }), 'quorum - redundancy')
  assert.equal(awaited({ full: '3' }), 'quorum - -')
})

test('a stop does not wait for a margin that cannot come', () => {
  assert.equal(awaited({ complete: '1', eligible: '1' }), '- - -')
  assert.equal(awaited({ complete: '12', eligible: '12', down: '2' }), '- - -')
  assert.equal(awaited({ complete: '1', wanted: 1 }), '- - -')
  assert.equal(awaited({ complete: '12', wanted: 2 }), '- - -')
})

test('a repair lasts from before its plan until the former voter is removed', () => {
  assert.equal(repairs({}), 'waiting waiting waiting')
  assert.equal(repairs({ leaving: '1', joining: '4' }), 'copying copying copying')
  assert.equal(repairs({ complete: '1', down: '', joining: '4' }), 'copying copying copying')
  assert.equal(repairs({ complete: '1234', leaving: '1' }), 'waiting complete complete')
  assert.equal(repairs({ complete: '234' }), 'complete complete complete')
})

test('neither an outage, a small cluster nor rebalancing is a repair', () => {
  assert.equal(repairs({ complete: '234', down: '2' }), 'complete complete complete')
  assert.equal(repairs({ complete: '23', eligible: '23' }), 'complete complete complete')
  assert.equal(repairs({ complete: '234', leaving: '2', joining: '5' }), 'complete complete complete')
})

test('a repair that cannot proceed has a cause', () => {
  assert.equal(repairs({ joining: '4', down: '12' }), 'no-quorum copying copying')
  assert.equal(repairs({ joining: '4', down: '123' }), 'no-source no-source no-source')
  assert.equal(repairs({ joining: '4', full: '4' }), 'no-target no-target no-target')
  assert.equal(repairs({ joining: '4', blocker: 'no-source' }), 'no-source no-source no-source')
})

test('three running servers are no margin while a fourth holds a replica', () => {
  assert.equal(repairs({ complete: '234', eligible: '2345', down: '2' }), 'no-margin complete no-margin')
})

test('learners that have caught up wait only for their votes', () => {
  const growing = { complete: '2', joining: '34', eligible: '234' }
  assert.equal(risk('strong', { ...growing, learners: '3' }).repair, 'copying')
  assert.equal(risk('strong', { ...growing, learners: '34' }).repair, 'no-vote')
  const fourth = { complete: '234', down: '2', learners: '5' }
  assert.equal(risk('strong', { ...fourth, eligible: '2345' }).repair, 'no-margin')
  assert.equal(risk('strong', { ...fourth, eligible: '345' }).repair, 'complete', 'the absent voter is being removed')
})
