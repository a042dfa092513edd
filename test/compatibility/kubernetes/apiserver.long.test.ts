/** Runs a real kube-apiserver on three servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster, until } from '../../support/cluster.testkit.ts'
import type { KubeList } from './apiserver.testkit.ts'
import { Apiserver, CONFIG_MAPS, configMap, missingKubernetes } from './apiserver.testkit.ts'

test('kube-apiserver stores, lists and watches objects', { skip: missingKubernetes() }, async (t) => {
  const cluster = await startCluster(3)
  t.after(() => cluster.close())
  await using apiserver = await Apiserver.start({ endpoints: cluster.endpoints })
  const { metadata } = await apiserver.call<KubeList>('GET', CONFIG_MAPS)
  const watch = await apiserver.watch(CONFIG_MAPS, metadata.resourceVersion)
  await apiserver.call('POST', CONFIG_MAPS, configMap('a', 'text'))
  await until(() => watch.events.length > 0)
  assert.deepEqual(watch.events[0]?.object.data, { value: 'text' })
  assert.equal(await apiserver.kubectl('get', 'configmaps', '-o', 'name'), 'configmap/a\n')
})
