/**
 * Takes over kubeadm's etcd by the steps of the manual, while a real kube-apiserver is written to. The apiserver is
 * neither restarted nor reconfigured.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../../../src/cli/cli.testkit.ts'
import { pause } from '../../support/processes.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'
import { ApiError, Apiserver, CONFIG_MAPS, configMap, missingKubernetes, type KubeList } from './apiserver.testkit.ts'
import { controlPlaneIn } from './kubeadm.testkit.ts'

const skip = missingKubernetes() || missing('kubeadm') || missing('etcd') || missing('etcdctl')
const temporary = temporaryDirectory()
after(() => temporary.remove())

/** Flags of kubeadm that Debian's etcd 3.4 does not have. */
const NEWER_FLAGS = /^--(?:feature-gates|watch-progress-notify-interval)=/
const CONFLICT = 409
const WRITE_PAUSE_MS = 50

/** Creates objects one by one, and repeats each request until it is known to have taken effect. */
function startWriter(apiserver: Apiserver): { readonly names: readonly string[]; stop(): Promise<void> } {
  const names: string[] = []
  const stopping = new AbortController()
  const create = async (name: string): Promise<boolean> =>
    apiserver.call('POST', CONFIG_MAPS, configMap(name, name)).then(
      () => true,
      (error: unknown) => error instanceof ApiError && error.status === CONFLICT,
    )
  const running = (async () => {
    while (!stopping.signal.aborted) {
      const name = `object-${String(names.length).padStart(6, '0')}`
      if (await create(name)) names.push(name)
      await pause(WRITE_PAUSE_MS)
    }
  })()
  return { names, stop: async () => (stopping.abort(), running) }
}

async function succeed(args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await skein(args)
  assert.equal(code, 0, stderr)
  return stdout
}

test('skein follow takes over the etcd of a running kube-apiserver', { skip }, async (t) => {
  const plane = await controlPlaneIn(temporary.path)
  const node = await plane.node('cp1')
  const { ca, cert, key } = plane.tls
  const etcd = spawn(
    'etcd',
    node.args.slice(1).filter((arg) => !NEWER_FLAGS.test(arg)),
    { stdio: 'ignore' },
  )
  t.after(() => etcd.kill('SIGKILL'))
  const flags = [`--etcd-cafile=${ca}`, `--etcd-certfile=${cert}`, `--etcd-keyfile=${key}`]
  await using apiserver = await Apiserver.start({ endpoints: [node.localUrl], flags })
  const before = await apiserver.call<KubeList>('GET', CONFIG_MAPS)
  const watch = await apiserver.watch(CONFIG_MAPS, before.metadata.resourceVersion)
  const writer = startWriter(apiserver)
  t.after(async () => writer.stop())
  const moreWrites = async (): Promise<void> => {
    const count = writer.names.length
    await untilTrue('objects are created', () => writer.names.length >= count + 10)
  }

  await moreWrites()
  const [snapshot, data] = [join(temporary.path, 'etcd.db'), join(temporary.path, 'skein')]
  assert.equal((await plane.etcdctl(node.localUrl, `snapshot save ${snapshot}`)).status, 0)
  const spare = `127.0.0.1:${await freePortRange(1)}`
  const own = ['--data', data, '--name', node.name]
  await succeed(['restore', snapshot, '--follow', ...own, '--cluster', `${node.name}=${spare}`])
  const server = startSkein(['server', ...own, '--auto-compaction-retention=0'])
  await server.line(/^serving/)
  const sides = [
    node.localUrl.replace('https://', ''),
    '--endpoints',
    spare,
    '--etcd-ca',
    ca,
    '--etcd-cert',
    cert,
    '--etcd-key',
    key,
  ]
  const follower = startSkein(['follow', 'run', ...sides])
  await follower.line(/^at revision/)
  await moreWrites()
  assert.match(await succeed(['follow', 'finish', ...sides, '--stop-writes', '--yes']), /^equal at revision/)
  await follower.ended()
  server.child.kill('SIGTERM')
  etcd.kill('SIGKILL')
  await Promise.all([server.ended(), once(etcd, 'exit')])
  renameSync(node.dataDirectory, `${node.dataDirectory}.old`)
  renameSync(data, node.dataDirectory)
  await startSkein(node.args).line(/^serving/)

  await moreWrites()
  await writer.stop()
  const { names } = writer
  const { items } = await apiserver.call<KubeList>('GET', CONFIG_MAPS)
  const ours = (all: readonly string[]): readonly string[] =>
    all.filter((name) => name.startsWith('object-')).slice(0, names.length)
  assert.deepEqual(ours(items.map(({ metadata }) => metadata.name)), names)
  // A watch that the apiserver serves from its cache stays open only if the cache's own watch has resumed.
  const seen = (): readonly string[] => ours(watch.events.map(({ object }) => object.metadata.name ?? ''))
  await untilTrue('the watch has every object', () => seen().length >= names.length || !watch.isOpen())
  assert.deepEqual(seen(), names)
  assert.ok(watch.isOpen() && watch.events.every(({ type }) => type === 'ADDED'))
  await apiserver.ready()
})
