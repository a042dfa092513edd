/** `take` requests come from the network, so the server rejects any that a Skein client would not send. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { txnRequest } from '../../../test/support/mvcc-requests.ts'
import type { TakeRequest } from '../../protocol/etcd/index.ts'
import { MAX_KEY_BYTES } from './key-layout.ts'
import { MAX_TAKEN } from './limits.ts'
import { validateTxn } from './validate.ts'

/** This is etcd's limit, in seconds. */
const MAX_LEASE_TTL = 9_000_000_000
const TAKE: TakeRequest = { queue: utf8('mails'), lease: 7n, mark: 'worker-1', most: 1, spare: 0, ttl: 0 }

const codeOf = (change: Partial<TakeRequest>): string => {
  const result = validateTxn(txnRequest([], [{ type: 'take', take: { ...TAKE, ...change } }]))
  return result.ok ? 'ok' : result.error.code
}

test('a take request is accepted at each limit and rejected beyond it', () => {
  const longest = 'q'.repeat(MAX_KEY_BYTES - '/claims/'.length)
  const taken: readonly Partial<TakeRequest>[] = [
    {},
    { most: MAX_TAKEN },
    { most: 1, spare: MAX_TAKEN - 1 },
    { most: 0, spare: 0 },
    { ttl: MAX_LEASE_TTL },
    { mark: 'm'.repeat(256) },
    { queue: utf8(longest) },
  ]
  const refused: readonly Partial<TakeRequest>[] = [
    { lease: 0n },
    { most: MAX_TAKEN + 1 },
    { most: MAX_TAKEN, spare: 1 },
    { most: -1, spare: 1 },
    { most: 1, spare: -1 },
    { most: Number.NaN },
    { ttl: -1 },
    { ttl: MAX_LEASE_TTL + 1 },
    { ttl: Number.NaN },
    { mark: '' },
    { mark: 'two words' },
    { mark: 'a line\n' },
    { mark: 'm'.repeat(257) },
    { queue: utf8(`${longest}q`) },
  ]
  for (const change of taken) assert.equal(codeOf(change), 'ok', Object.keys(change).join())
  for (const change of refused) assert.equal(codeOf(change), 'invalid-request', Object.keys(change).join())
})
