import { deepEqual, equal } from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import {
  decodeShardRedirect,
  encodeShardRedirect,
  redirectFromCancelReason,
  redirectToCancelReason,
} from './shard-redirect.ts'

const PART = {
  name: 'users.9',
  clusterId: 0xfedc_ba98_7654_3210n,
  wanted: 3,
  copies: [
    { memberId: 7n, name: 'S1', state: '', reason: '', zone: 'a', machine: '', isAway: false, isFull: false },
    { memberId: 8n, name: 'S2', state: 'leaving', reason: 'asked', zone: '', machine: '', isAway: true, isFull: false },
  ],
  leader: 7n,
  dataServers: [],
  isAvailable: false,
  sizeBytes: 0,
  writesAndOne: 0,
  leadZone: '',
  partOf: 'users',
  partStart: utf8('m/'),
  partEnd: utf8('\u{fffd}'),
  cutFrom: '',
  cutWhy: '',
}

test('a shard redirect round-trips in a trailer and in a watch’s cancel reason', () => {
  const moved = { part: PART, revision: 2 ** 40 }
  deepEqual(decodeShardRedirect(encodeShardRedirect(moved)), moved)
  deepEqual(redirectFromCancelReason(redirectToCancelReason(moved)), moved)
})

test('other text is not parsed as a shard redirect', () => {
  for (const text of [undefined, '', 'AAAA', 'no base64', 'skein: part-moved'])
    equal(decodeShardRedirect(text), undefined)
  for (const reason of ['', 'skein: part-moved ', 'skein: part-moved AAAA', 'etcdserver: permission denied'])
    equal(redirectFromCancelReason(reason), undefined)
})
