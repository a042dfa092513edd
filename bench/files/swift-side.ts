/**
 * OpenStack Swift from Debian's packages, with its S3 API. Each of four servers runs a proxy and one disk's storage
 * services, and all share one memcached. Replicators start only after a server is lost, so they do not slow the other
 * benchmarks.
 */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { run } from '../h2load.ts'
import { childPids, killProcess, makeDirectory, removeDirectory, startProcess } from '../leftovers.ts'
import { spentMs } from '../machine.ts'
import { pause } from '../operations/row.ts'
import { COPIES, SERVERS, type Side } from './side.ts'

const STORAGE = ['account', 'container', 'object'] as const
type Kind = (typeof STORAGE)[number]
/** Swift uses 2^n ring partitions. Its guide recommends about 100 per disk. */
const PARTITION_POWER = 9
const START_LIMIT_MS = 240_000
const KEY = { id: 'test:tester', secret: 'testing' } as const

type Ports = {
  readonly proxies: readonly number[]
  readonly storage: Readonly<Record<Kind, readonly number[]>>
  readonly memcached: number
  readonly rsync: number
}

type Settings = { readonly directory: string; readonly ports: Ports }

const deviceOf = (server: number): string => `d${server + 1}`
const confOf = ({ directory }: Settings, name: string): string => join(directory, `${name}.conf`)

/** Whether Swift, rsync and memcached are installed. */
export const hasSwift = async (): Promise<boolean> =>
  run('sh', ['-c', 'command -v swift-proxy-server swift-object-server rsync memcached']).then(
    () => true,
    () => false,
  )

async function choosePorts(): Promise<Ports> {
  const free = await freePorts(SERVERS * 4 + 2)
  const some = (group: number): readonly number[] => free.slice(group * SERVERS, (group + 1) * SERVERS)
  const [memcached = 0, rsync = 0] = free.slice(SERVERS * 4)
  return { proxies: some(0), storage: { account: some(1), container: some(2), object: some(3) }, memcached, rsync }
}

function configure({ directory, ports }: Settings): void {
  const common = (port: number): string => `[DEFAULT]
bind_ip = 127.0.0.1
bind_port = ${port}
workers = 0
user = ${userInfo().username}
swift_dir = ${directory}
devices = ${join(directory, 'devices')}
mount_check = false
log_level = ERROR
`
  const own = (name: string, text: string): void => writeFileSync(join(directory, name), text)
  for (let server = 0; server < SERVERS; server++) {
    mkdirSync(join(directory, 'devices', deviceOf(server)), { recursive: true })
    own(`proxy-${server}.conf`, common(ports.proxies[server] as number) + proxySettings(ports.memcached))
    for (const kind of STORAGE)
      own(
        `${kind}-${server}.conf`,
        `${common(ports.storage[kind][server] as number)}
[pipeline:main]
pipeline = ${kind}-server
[app:${kind}-server]
use = egg:swift#${kind}
[object-replicator]
interval = 1
recon_cache_path = ${directory}
rsync_module = rsync://{replication_ip}:${ports.rsync}/object
`,
      )
  }
  own(
    'rsync.conf',
    `use chroot = no
uid = ${userInfo().uid}
gid = ${userInfo().gid}
[object]
path = ${join(directory, 'devices')}
read only = false
`,
  )
}

const proxySettings = (memcached: number): string => `
[pipeline:main]
pipeline = catch_errors gatekeeper cache listing_formats s3api tempauth copy proxy-server
[app:proxy-server]
use = egg:swift#proxy
account_autocreate = true
[filter:catch_errors]
use = egg:swift#catch_errors
[filter:gatekeeper]
use = egg:swift#gatekeeper
[filter:cache]
use = egg:swift#memcache
memcache_servers = 127.0.0.1:${memcached}
[filter:listing_formats]
use = egg:swift#listing_formats
[filter:s3api]
use = egg:swift#s3api
allow_multipart_uploads = false
[filter:tempauth]
use = egg:swift#tempauth
user_test_tester = ${KEY.secret} .admin
[filter:copy]
use = egg:swift#copy
`

/** Builds Swift's rings, which assign partitions to devices. */
async function makeRings({ directory, ports }: Settings): Promise<void> {
  await Promise.all(
    STORAGE.map(async (kind) => {
      const builder = join(directory, `${kind}.builder`)
      const devices = ports.storage[kind].flatMap((port, i) => [`r1z${i + 1}-127.0.0.1:${port}/${deviceOf(i)}`, '1'])
      await run('swift-ring-builder', [builder, 'create', String(PARTITION_POWER), String(COPIES), '0'])
      await run('swift-ring-builder', [builder, 'add', ...devices])
      await run('swift-ring-builder', [builder, 'rebalance'])
    }),
  )
}

async function untilAnswered(ports: readonly number[]): Promise<void> {
  const end = performance.now() + START_LIMIT_MS
  for (const port of ports)
    while (
      !(await fetch(`http://127.0.0.1:${port}/`).then(
        () => true,
        () => false,
      ))
    ) {
      if (performance.now() > end) throw new Error(`Swift did not answer at port ${port} within ${START_LIMIT_MS} ms`)
      await pause(50)
    }
}

export async function startSwiftSide(): Promise<Side> {
  const directory = makeDirectory('swift-bench-')
  const settings: Settings = { directory, ports: await choosePorts() }
  const { ports } = settings
  const children: ChildProcess[] = []
  const start = (command: string, args: readonly string[]): ChildProcess => {
    const child = startProcess(command, args, ['ignore', 'ignore', 'inherit'])
    children.push(child)
    return child
  }
  const stop = async (): Promise<void> => {
    await Promise.all(children.map(killProcess))
    removeDirectory(directory)
  }
  try {
    configure(settings)
    await makeRings(settings)
    start('memcached', ['-l', '127.0.0.1', '-p', String(ports.memcached), '-u', userInfo().username])
    const servers = Array.from({ length: SERVERS }, (_, i) => [
      start('swift-proxy-server', [confOf(settings, `proxy-${i}`)]),
      ...STORAGE.map((kind) => start(`swift-${kind}-server`, [confOf(settings, `${kind}-${i}`)])),
    ])
    await untilAnswered([...ports.proxies, ...Object.values(ports.storage).flat()])
    return {
      name: 'Swift',
      endpoints: ports.proxies.map((port) => `127.0.0.1:${port}`),
      signer: KEY,
      cpuMs: () => childPids().reduce((sum, pid) => sum + spentMs(pid), 0),
      directory: join(directory, 'devices'),
      contentOf: servers.map((_, i) => join(directory, 'devices', deviceOf(i), 'objects')),
      async lose() {
        await Promise.all((servers.at(-1) ?? []).map(killProcess))
        await repair(settings, start)
      },
      stop,
    }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Repairs a lost disk as a Swift operator would: rebalances the ring and starts the replicators. */
async function repair(
  settings: Settings,
  start: (command: string, args: readonly string[]) => ChildProcess,
): Promise<void> {
  const { directory, ports } = settings
  const lost = SERVERS - 1
  rmSync(join(directory, 'devices', deviceOf(lost)), { recursive: true, maxRetries: 10 })
  const builder = join(directory, 'object.builder')
  await run('swift-ring-builder', [builder, 'remove', `d${lost}`])
  await run('swift-ring-builder', [builder, 'rebalance'])
  start('rsync', [
    '--daemon',
    '--no-detach',
    '--address=127.0.0.1',
    `--port=${ports.rsync}`,
    `--config=${confOf(settings, 'rsync')}`,
  ])
  for (let server = 0; server < lost; server++) start('swift-object-replicator', [confOf(settings, `object-${server}`)])
}
