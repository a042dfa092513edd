import assert from 'node:assert/strict'
import { test } from 'node:test'
import { issueToken, rootToken, rootTokenCheck, TOKEN_TTL_MS } from './tokens.ts'
import { createKeyring } from './keyring.ts'

test('a root token that was accepted before still expires, and no other token is accepted', () => {
  let nowMs = 1_700_000_000_000
  const clocks = { clock: { wallMs: () => nowMs } }
  const key = new Uint8Array(32).fill(1)
  const isRoot = rootTokenCheck({ readings: () => [nowMs] }, createKeyring({ clusterKey: key }))
  const token = rootToken(clocks, key)
  const ofAnotherCluster = rootToken(clocks, new Uint8Array(32))
  const ofAnotherUser = issueToken(clocks, key, 0n, { name: 'ada', passwordRevision: undefined })
  assert.deepEqual([token, token, ofAnotherCluster, ofAnotherUser, ''].map(isRoot), [true, true, false, false, false])
  nowMs += TOKEN_TTL_MS + 1
  assert.equal(isRoot(token), false)
})
