/** A restore keeps the cluster key and reuses password revisions, so only the identity tells its tokens from older ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterId } from '../../../platform/base/index.ts'
import { createKeyring } from './keyring.ts'
import { createTokens } from './tokens.ts'

const clock = { wallMs: () => 5_000, monotonicMs: () => 0, readings: () => [5_000] }
const keys = createKeyring({ clusterKey: new Uint8Array(32).fill(7) })

const tokensOf = (identity: bigint | undefined, isBinding = true) =>
  createTokens(clock, keys, clusterId(1n), 60_000, { identity: () => identity, isBinding: () => isBinding })

test('a token is valid only in the cluster that issued it, or at a server that cannot tell yet', () => {
  const holder = { name: 'ann', passwordRevision: 3 }
  const accepted = (issuer: ReturnType<typeof tokensOf>) => {
    const token = issuer.issue({ ...holder, revision: 9 })
    assert.ok(token.ok)
    return [11n, 13n, undefined].map((identity) => tokensOf(identity).holderOf(token.value))
  }
  assert.deepEqual(accepted(tokensOf(11n)), [holder, undefined, holder])
  assert.deepEqual(accepted(tokensOf(11n, false)), [holder, holder, holder])
})
