/** What `doctor` says in each state of a cluster key rotation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import { clusterStateOf, type ServerProbe } from './cluster-state.ts'
import { examineKeyRotation } from './key-rotation.ts'

/** A server is its signing key and its accepted key, `down`, or `old` for a release that reports neither. */
function verdictOn(servers: string, isComplete = true): string | undefined {
  const probes = servers.split(' ').map((keys, i): ServerProbe => {
    const status = (keys === 'old' ? {} : { signingKey: keys[0], acceptedKey: keys[1] }) as StatusResponse
    const unused = { address: '', latencyMs: 0, problem: undefined, process: undefined }
    return Object.assign(unused, { name: `S${i}`, id: BigInt(i), status: keys === 'down' ? undefined : status })
  })
  return examineKeyRotation(clusterStateOf(probes), isComplete, String)[0]?.code
}

test('the next step is safe only once every member has the same two keys', () => {
  for (const servers of ['A A A', 'A old down']) assert.equal(verdictOn(servers), undefined, servers)
  for (const servers of ['AB', 'BA BA BA']) assert.equal(verdictOn(servers), 'key-rotation-ready', servers)
  for (const servers of ['A AB AB', 'AB AB down', 'AB old AB', 'AB AC AB', 'BA AB AB', 'B BA BA'])
    assert.equal(verdictOn(servers), 'key-rotation-waiting', servers)
  for (const servers of ['BA AB A', 'B BA AB']) assert.equal(verdictOn(servers), 'key-rotation-broken', servers)
  assert.equal(verdictOn('AB AB AB', false), 'key-rotation-waiting')
})
