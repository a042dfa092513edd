/**
 * kube-apiserver under load: `npm test -- apiserver-load`. `SKEIN_MIB=1024` makes the large resource a gigabyte, which
 * needs about 20 GiB of memory with `GOMEMLIMIT=5500MiB`. Without that limit, each apiserver grows beyond 8 GiB.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Apiserver, CONFIG_MAPS, configMap, missingKubernetes, type KubeObject } from './apiserver.testkit.ts'
import {
  countOf,
  create,
  eventually,
  follow,
  killLeader,
  SECRETS,
  startServers,
  storeLargeSecrets,
  UNCACHED_CONFIG_MAPS,
} from './control-plane.testkit.ts'

const MIB = 1024 * 1024
const LARGE_SECRETS = Math.ceil((Number(process.env['SKEIN_MIB'] ?? 256) * MIB) / 1_000_000)
/** How much more memory a server may allocate. RLIMIT_DATA also counts what Node.js reserves and never touches. */
const HEADROOM_MIB = 256
const WRITERS = 8
const KILLS = 3
const WRITES_BETWEEN_KILLS = 200

const skip = missingKubernetes()
const entryOf = ({ metadata }: KubeObject): string => `${metadata.name} at ${metadata.resourceVersion}`

test('no acknowledged object or watch event is lost while leaders are killed', { skip }, async (t) => {
  const servers = await startServers(t)
  const { endpoints } = servers
  await using cached = await Apiserver.start({ endpoints })
  await using uncached = await Apiserver.start({ endpoints, flags: [UNCACHED_CONFIG_MAPS] })
  const { resourceVersion } = (await uncached.list(CONFIG_MAPS, 100)).metadata
  const fromStore = await follow(uncached, CONFIG_MAPS, resourceVersion)
  const fromCache = await follow(cached, CONFIG_MAPS, resourceVersion)
  const fromCacheAtFirst = await follow(cached, CONFIG_MAPS, resourceVersion)
  const created: KubeObject[] = []
  const writing = new AbortController()
  const write = async (writer: number): Promise<void> => {
    const apiserver = writer % 2 === 0 ? cached : uncached
    for (let n = 0; !writing.signal.aborted; n++)
      created.push(await create(apiserver, CONFIG_MAPS, configMap(`w${writer}-${n}`, '')))
  }
  const kill = async (): Promise<void> => {
    for (let kills = 0; kills < KILLS; kills++) {
      const killed = await killLeader(servers)
      const wanted = created.length + WRITES_BETWEEN_KILLS
      await eventually(async () => created.length >= wanted)
      servers.start(killed)
      await servers.healthy(killed)
      if (kills === 0)
        assert.ok((await fromCacheAtFirst(wanted)).length >= wanted, 'one election ended the cached watch')
    }
  }
  await Promise.all([...Array.from({ length: WRITERS }, (_, i) => write(i)), kill().finally(() => writing.abort())])

  const expected = created
    .toSorted((a, b) => Number(a.metadata.resourceVersion) - Number(b.metadata.resourceVersion))
    .map(entryOf)
  const storeEvents = (await fromStore(expected.length)).map(({ object }) => entryOf(object))
  assert.deepEqual(storeEvents, expected)
  // As in etcd, a slow election cancels the cache's watch. Only if that recurs does the cache relist, and expire its own.
  const cacheEvents = (await fromCache(expected.length)).map(({ object }) => entryOf(object))
  assert.deepEqual(cacheEvents, expected.slice(0, cacheEvents.length))
  t.diagnostic(`the watch cache delivered ${cacheEvents.length} of ${expected.length} events`)
  for (const apiserver of [cached, uncached])
    assert.deepEqual((await apiserver.list(CONFIG_MAPS, 100)).items.map(entryOf).sort(), expected.toSorted())
  const relisted = await follow(cached, CONFIG_MAPS, (await cached.list(CONFIG_MAPS, 100)).metadata.resourceVersion)
  const last = await create(uncached, CONFIG_MAPS, configMap('last', ''))
  assert.deepEqual(
    (await relisted(1)).map(({ object }) => entryOf(object)),
    [entryOf(last)],
  )
})

const needsLinux = { skip: skip || (process.platform !== 'linux' && 'it needs prlimit') }

test('three apiservers start at once on a large resource, with a memory cap on the servers', needsLinux, async (t) => {
  const servers = await startServers(t, ['--quota-bytes', String(8 * 1024 * MIB)])
  const { endpoints } = servers
  {
    await using writer = await Apiserver.start({ endpoints })
    await storeLargeSecrets(writer, endpoints, LARGE_SECRETS)
  }
  // A restart frees what the writes have left in memory.
  for (const i of endpoints.keys()) {
    await servers.stop(i)
    servers.start(i)
    await servers.healthy(i)
  }
  for (const i of endpoints.keys()) {
    const [, reservedKib] = /^VmData:\s+(\d+)/m.exec(readFileSync(`/proc/${servers.pid(i)}/status`, 'utf8')) ?? []
    execFileSync('prlimit', [`--pid=${servers.pid(i)}`, `--data=${Number(reservedKib) * 1024 + HEADROOM_MIB * MIB}`])
  }
  const memoryMiB = (): number =>
    Math.max(...endpoints.map((_, i) => (servers.isRunning(i) ? servers.memoryMiB(i) : 0)))
  const beforeMiB = memoryMiB()
  let peakMiB = beforeMiB
  const sampling = setInterval(() => (peakMiB = Math.max(peakMiB, memoryMiB())), 50)
  // All three read from one server, the worst case for its memory.
  const starts = await Promise.allSettled(
    [1, 2, 3].map(async () => Apiserver.start({ endpoints: endpoints.slice(0, 1) })),
  )
  clearInterval(sampling)
  for (const start of starts) if (start.status === 'fulfilled') t.after(() => start.value.close())
  t.diagnostic(
    `the largest server grew from ${Math.round(beforeMiB)} to ${Math.round(peakMiB)} MiB of anonymous memory`,
  )
  for (const start of starts) {
    if (start.status === 'rejected') throw start.reason
    assert.equal(await countOf(start.value, SECRETS), LARGE_SECRETS)
  }
  assert.ok(endpoints.every((_, i) => servers.isRunning(i)))
})
