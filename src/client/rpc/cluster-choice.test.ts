import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseCluster, isSameCluster, RIVAL_AFTER_MS, type ClusterName } from './cluster-choice.ts'

const [OLD, NEW] = [{ clusterId: 1n }, { clusterId: 2n }]
const up = (cluster: ClusterName) => ({ cluster, isUp: true })
const down = (cluster: ClusterName) => ({ cluster, isUp: false })

test('clusters of one id differ only if both identities are known', () => {
  const known = { ...OLD, identity: 7n }
  assert.ok(isSameCluster(known, OLD) && isSameCluster(OLD, known) && isSameCluster(known, known))
  assert.ok(!isSameCluster(known, { ...OLD, identity: 9n }) && !isSameCluster(known, NEW))
})

test('a client stays while its cluster answers, or no other does', () => {
  const choice = { current: OLD, rival: NEW, silentSinceMs: 0 }
  assert.deepEqual(chooseCluster(choice, [up(NEW), up(NEW), down(OLD), up(OLD)], RIVAL_AFTER_MS), {
    current: OLD,
    rival: NEW,
  })
  assert.equal(chooseCluster(choice, [down(NEW), down(OLD)], RIVAL_AFTER_MS).current, OLD)
})

test('a client follows a successor at once, and does not return at its first restart', () => {
  const followed = chooseCluster({ current: OLD }, [down(OLD), up(NEW)], 0)
  assert.equal(followed.current, NEW)
  assert.equal(chooseCluster(followed, [up(OLD), down(NEW)], 1).current, NEW)
  assert.equal(chooseCluster(followed, [up(OLD), up(OLD)], 1).current, OLD)
})

test('a client follows a rival only after a lasting silence', () => {
  const endpoints = [down(OLD), up(NEW)]
  const waiting = chooseCluster({ current: OLD, rival: NEW }, endpoints, 5)
  assert.equal(chooseCluster(waiting, endpoints, RIVAL_AFTER_MS + 4).current, OLD)
  assert.equal(chooseCluster(waiting, endpoints, RIVAL_AFTER_MS + 5).current, NEW)
})
