/** Garage and MinIO for the object storage benchmark, on loopback. They run until this process exits. */
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, realpathSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { killProcess, makeDirectory, removeDirectory, run, startProcess } from '../cleanup.ts'
import { spentMs } from '../cpu-usage.ts'
import { untilSuccess } from '../operations/row.ts'
import { REPLICAS, SERVERS, type ObjectStore } from './side.ts'

export type Peer = ObjectStore & { readonly version: string }

const hex = (bytes: number): string => randomBytes(bytes).toString('hex')
/** An access key in the format that Garage requires. */
const newKey = (): ObjectStore['signer'] => ({ id: `GK${hex(12)}`, secret: hex(32) })

/** conda-forge's build reports only a commit id, so its version comes from the package's record. */
async function garageVersion(): Promise<string> {
  const program = realpathSync((await run('sh', ['-c', 'command -v garage'])).trim())
  const records = join(program, '..', '..', 'conda-meta')
  const [, packaged] = /^garage-([\d.]+)-/m.exec(existsSync(records) ? readdirSync(records).join('\n') : '') ?? []
  return packaged ?? (await run('garage', ['--version'])).split(/\s/)[1] ?? ''
}

/** Four nodes with three replicas. Garage does not fsync by default; here it does, as Skein always does. */
export async function startGarage(): Promise<Peer> {
  const version = await garageVersion()
  const directory = makeDirectory('garage-bench-')
  const addresses = (await freePorts(2 * SERVERS)).map((port) => `127.0.0.1:${port}`)
  const [endpoints, rpcSecret, signer] = [addresses.slice(0, SERVERS), hex(32), newKey()]
  const env = { PATH: process.env['PATH'], RUST_LOG: 'error' }
  const configOf = (node: number): string => join(directory, `${node}.toml`)
  const pids = endpoints.map((endpoint, node) => {
    const settings = {
      metadata_dir: join(directory, `meta-${node}`),
      data_dir: join(directory, `data-${node}`),
      replication_factor: REPLICAS,
      metadata_fsync: true,
      data_fsync: true,
      // The objects are incompressible.
      compression_level: 'none',
      rpc_bind_addr: addresses[SERVERS + node],
      rpc_public_addr: addresses[SERVERS + node],
      rpc_secret: rpcSecret,
      's3_api.s3_region': 'us-east-1',
      's3_api.api_bind_addr': endpoint,
    }
    const lines = Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
    writeFileSync(configOf(node), lines.join(''))
    return startProcess('garage', ['-c', configOf(node), 'server'], 'ignore', env).pid ?? 0
  })
  // Commands fail until the nodes are up and have exchanged their state.
  const garage = async (node: number, ...args: readonly string[]): Promise<string> =>
    untilSuccess(async () => (await run('garage', ['-c', configOf(node), ...args], env)).trim())
  const ids = await Promise.all(pids.map(async (_, node) => garage(node, 'node', 'id', '-q')))
  for (const [node, id] of ids.entries()) {
    for (let other = 0; other < node; other++) await garage(other, 'node', 'connect', id)
    await garage(0, 'layout', 'assign', '-z', `zone-${node}`, '-c', '100G', id.slice(0, id.indexOf('@')))
  }
  await garage(0, 'layout', 'apply', '--version', '1')
  await garage(0, 'key', 'import', '--yes', signer.id, signer.secret)
  await garage(0, 'key', 'allow', '--create-bucket', signer.id)
  for (const node of pids.keys()) await garage(node, 'key', 'info', signer.id)
  return { name: 'Garage', version, endpoints, signer, cpuMs: () => pids.reduce((sum, pid) => sum + spentMs(pid), 0) }
}

/** One process with four drives (erasure coding 2+2), because MinIO rejects a cluster on loopback in a container. */
export async function startMinio(): Promise<Peer & { stop(): Promise<void> }> {
  const [, version = ''] = /RELEASE\.([\d-]+)/.exec(await run('minio', ['--version'])) ?? []
  const directory = makeDirectory('minio-bench-')
  const [endpoint, signer] = [`127.0.0.1:${(await freePorts(1))[0]}`, newKey()]
  const drives = join(directory, `{1...${SERVERS}}`)
  const child = startProcess('minio', ['server', '--address', endpoint, drives], 'ignore', {
    PATH: process.env['PATH'],
    HOME: directory,
    MINIO_ROOT_USER: signer.id,
    MINIO_ROOT_PASSWORD: signer.secret,
    // Allows drives on the root file system.
    MINIO_CI_CD: '1',
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
  })
  await untilSuccess(async () => {
    const { ok, status } = await fetch(`http://${endpoint}/minio/health/cluster`)
    if (!ok) throw new Error(`MinIO's health check returned ${status}`)
  })
  const stop = async (): Promise<void> => killProcess(child).then(() => removeDirectory(directory))
  return { name: 'MinIO', version, endpoints: [endpoint], signer, cpuMs: () => spentMs(child.pid ?? 0), stop }
}
