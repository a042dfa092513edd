/** Runs a real kube-apiserver on three servers. `apiserver-load.long.test.ts` adds load and size. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Skein, SkeinError } from '../../../src/index.ts'
import { utf8 } from '../../../src/platform/base/index.ts'
import { Apiserver, CONFIG_MAPS, configMap, missingKubernetes, type KubeObject } from './apiserver.testkit.ts'
import {
  countOf,
  create,
  eventually,
  follow,
  killLeader,
  LARGE_VALUE,
  largeName,
  SECRETS,
  startServers,
  storeLargeSecrets,
  UNCACHED_CONFIG_MAPS,
} from './control-plane.testkit.ts'

const EVENTS = '/api/v1/namespaces/default/events'
/** More than 64 MiB, which the apiserver reads in one range when it starts. */
const LARGE_SECRETS = 70

const versionOf = ({ metadata }: KubeObject): string => metadata.resourceVersion ?? ''

test('kube-apiserver', { skip: missingKubernetes() }, async (t) => {
  const servers = await startServers(t)
  const { endpoints } = servers
  await using apiserver = await Apiserver.start({ endpoints, flags: [UNCACHED_CONFIG_MAPS, '--event-ttl=2s'] })
  const first = await create(apiserver, CONFIG_MAPS, configMap('first', ''))

  await t.test('a paged list shows one revision while objects are created', async () => {
    const names = Array.from({ length: 10 }, (_, i) => `paged-${i}`)
    for (const name of names) await create(apiserver, CONFIG_MAPS, configMap(name, name))
    let later = 0
    const { items } = await apiserver.list(CONFIG_MAPS, 3, async () =>
      create(apiserver, CONFIG_MAPS, configMap(`written-${later++}`, '')),
    )
    assert.deepEqual([items.map(({ metadata }) => metadata.name), later], [['first', ...names], 3])
    assert.equal(await apiserver.kubectl('get', 'configmap/paged-7', '-o', 'jsonpath={.data.value}'), 'paged-7')
  })

  await t.test('an event is deleted when its lease expires', async () => {
    const event = { metadata: { name: 'short' }, involvedObject: { namespace: 'default' } }
    const received = await follow(apiserver, EVENTS, versionOf(await create(apiserver, EVENTS, event)))
    const [deleted] = await received(1)
    assert.deepEqual([deleted?.type, deleted?.object.metadata.name], ['DELETED', 'short'])
  })

  await t.test('writes and a watch continue after the leader is killed', async () => {
    const start = await create(apiserver, CONFIG_MAPS, configMap('start', ''))
    const received = await follow(apiserver, CONFIG_MAPS, versionOf(start))
    await apiserver.call('PATCH', `${CONFIG_MAPS}/start`, { data: { value: 'changed' } })
    await apiserver.call('DELETE', `${CONFIG_MAPS}/start`)
    const killed = await killLeader(servers)
    await create(apiserver, CONFIG_MAPS, configMap('after', ''))
    assert.deepEqual(
      (await received(3)).map(({ type, object }) => `${type} ${object.metadata.name}`),
      ['MODIFIED start', 'DELETED start', 'ADDED after'],
    )
    servers.start(killed)
    await servers.healthy(killed)
  })

  await t.test('it restarts with more than 64 MiB in one resource', async () => {
    await storeLargeSecrets(apiserver, endpoints, LARGE_SECRETS)
    await apiserver.restart(['--etcd-compaction-interval=1s'])
    assert.equal(await countOf(apiserver, SECRETS), LARGE_SECRETS)
    const cached = await apiserver.call('GET', `${SECRETS}/${largeName(LARGE_SECRETS - 1)}?resourceVersion=0`)
    assert.ok(cached.data?.['value'] === LARGE_VALUE)
  })

  await t.test('it compacts the store, and an old resource version is then gone', async () => {
    await using client = Skein.connect({ endpoints, timeoutMs: 60_000 })
    const revision = Number(versionOf(first))
    const isCompacted = (error: unknown): boolean => error instanceof SkeinError && error.code === 'compacted'
    await eventually(async () => client.range({ key: utf8('any'), revision }).then(() => false, isCompacted))
    const old = `${CONFIG_MAPS}?resourceVersion=${revision}&resourceVersionMatch=Exact`
    await assert.rejects(apiserver.call('GET', old), { status: 410 })
  })
})
