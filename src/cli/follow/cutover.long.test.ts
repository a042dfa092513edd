/** Tests which changes to a followed etcd still allow the cutover. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '../../client/index.ts'
import { createSimulation } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { codeOf, makePair } from './follow.testkit.ts'
import { startFollowing, follow } from '../../ops/follow/follower.ts'
import { cutOver } from '../../ops/node/follow/cutover.ts'

type Work = (etcd: Client) => Promise<unknown>

/** Returns the code with which the takeover fails, or `done`, and the same for a client's write afterwards. */
async function takeOverAfter(beforeSnapshot: Work, whileFollowed: Work): Promise<readonly string[]> {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  return simulation.runAsync(async () => {
    const pair = await makePair(simulation, 1, async (etcd) => void (await beforeSnapshot(etcd)))
    const clusters = pair.sides('follower')
    const known = await startFollowing(clusters)
    await follow(clusters, ({ revision, etcd }) => revision >= etcd)
    await whileFollowed(clusters.etcd)
    const [etcd, skein] = [
      { client: clusters.etcd, endpoints: pair.old.endpoints },
      { client: clusters.skein, endpoints: pair.endpoints },
    ]
    const codes = [await codeOf(cutOver(clusters, etcd, skein, known)), await codeOf(clusters.skein.put('after', 'x'))]
    for (const { client } of [etcd, skein]) client.close()
    return codes
  })
}

const OPEN = ['done', 'done']
const CLOSED = ['data-corrupt', 'following']

const addRole: Work = async ({ users }) => {
  await users.roles.add('reader')
  await users.roles.allow('reader', 'read', { prefix: 'public/' })
}
const addUser: Work = async (etcd) => {
  await addRole(etcd)
  await etcd.users.add('ann', undefined)
  await etcd.users.grant('ann', 'reader')
}

test('a cluster does not take over if the permissions of a role have changed at the etcd', async () => {
  const revoke: Work = ({ users }) => users.roles.disallow('reader', { prefix: 'public/' })
  const widen: Work = ({ users }) => users.roles.allow('reader', 'readwrite', { prefix: 'public/' })
  assert.deepEqual(await takeOverAfter(addUser, (etcd) => etcd.put('a', '1')), OPEN)
  assert.deepEqual(await takeOverAfter(addUser, revoke), CLOSED)
  assert.deepEqual(await takeOverAfter(addUser, widen), CLOSED)
})

test('roles are compared even if there are no users', async () => {
  assert.deepEqual(await takeOverAfter((etcd) => etcd.put('a', '1'), addRole), CLOSED)
})

test('a cluster takes over from an etcd that is compacted at its newest revision', async () => {
  const write: Work = async (etcd) => {
    for (const value of ['1', '2']) await etcd.put('a', value)
  }
  const compact: Work = (etcd) => etcd.compact(3)
  assert.deepEqual(await takeOverAfter(write, compact), OPEN)
  const both: Work = async (etcd) => [await write(etcd), await compact(etcd)]
  assert.deepEqual(await takeOverAfter(both, async () => undefined), OPEN)
})

test('the follower fails instead of hanging if the etcd skips a compacted deletion', async () => {
  for (const writesAgain of [false, true]) {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    await simulation.runAsync(async () => {
      const pair = await makePair(simulation, 1, async (etcd) => void (await etcd.put('a', '1')))
      const clusters = pair.sides('follower')
      await clusters.etcd.delete('a')
      await clusters.etcd.compact(3)
      if (writesAgain) await clusters.etcd.put('b', '1')
      // The Skein server that stands for the etcd would deliver the deletion, which etcd 3.4 does not.
      const watch = () => clusters.etcd.watch({ prefix: '', startRevision: 4 })
      const etcd = new Proxy(clusters.etcd, {
        get: (from, name) => (name === 'watch' ? watch : Reflect.get(from, name)),
      })
      await startFollowing(clusters)
      assert.equal(await codeOf(follow({ ...clusters, etcd }, (at) => at.revision >= at.etcd)), 'compacted')
      for (const client of [clusters.etcd, clusters.skein]) client.close()
    })
  }
})

test('the follower stops if the etcd is recreated with the same cluster id', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  await simulation.runAsync(async () => {
    const pair = await makePair(simulation, 1, async (etcd) => void (await etcd.put('a', '1')))
    const clusters = pair.sides('follower')
    await startFollowing(clusters)
    await clusters.etcd.put('b', '1')
    let polls = 0
    const range: Client['range'] = async (...words) => {
      const response = await clusters.etcd.range(...words)
      const { header } = response
      return polls === 0 || header === undefined ? response : { ...response, header: { ...header, revision: 1 } }
    }
    const etcd = new Proxy(clusters.etcd, { get: (from, name) => (name === 'range' ? range : Reflect.get(from, name)) })
    await assert.rejects(
      follow({ ...clusters, etcd }, () => ++polls === 2),
      { code: 'wrong-cluster', message: /was at revision 3, and is now at 1/ },
    )
    for (const client of [clusters.etcd, clusters.skein]) client.close()
  })
})
