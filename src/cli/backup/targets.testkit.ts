/** Test helpers: a real Skein server with one bucket, and third-party S3 servers as backup targets. */
import assert from 'node:assert/strict'
import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { promisify } from 'node:util'
import type { S3Client } from '../../../test/support/s3.testkit.ts'
import { freePortRange, skein, startCluster, temporaryDirectory, untilTrue } from '../cli.testkit.ts'
import { LARGE, s3Client, withClient } from './backup-files.testkit.ts'

type Source = {
  readonly directory: string
  readonly address: string
  readonly at: readonly string[]
  readonly key: { readonly id: string; readonly secret: string }
  readonly s3: S3Client
}

/** The server's data is in `directory/data`, and its bucket `photos` has the object `cat`. */
export async function startSource(t: TestContext): Promise<Source> {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const port = await freePortRange(1)
  await startCluster(['--servers', '1', '--port', String(port), '--data', join(directory.path, 'data')])
  const address = `127.0.0.1:${port}`
  const key = await withClient([address], async (client) => {
    await client.buckets.create('photos')
    return client.accessKeys.create()
  })
  const s3 = s3Client(address, key)
  assert.equal((await s3('PUT', '/photos/cat', { body: LARGE.subarray(0, 200_000) })).status, 200)
  return { directory: directory.path, address, at: ['--endpoints', address], key, s3 }
}

export const variablesOf = (address: string, { id, secret }: Source['key']): Readonly<Record<string, string>> => ({
  AWS_ENDPOINT_URL_S3: `http://${address}`,
  AWS_ACCESS_KEY_ID: id,
  AWS_SECRET_ACCESS_KEY: secret,
  AWS_REGION: 'us-east-1',
})

export const KEY: Source['key'] = { id: `GK${'0'.repeat(24)}`, secret: '1'.repeat(64) }

/** The domain under which MinIO and Garage take a bucket's name from the host. */
export const S3_DOMAIN = 's3.localhost'

export const lacks = (program: string, versionArgument: string = '--version'): string | false =>
  process.env['CI'] !== 'true' && spawnSync(program, [versionArgument]).status !== 0 && `${program} is not installed`

function start(t: TestContext, program: string, words: readonly string[], env: Record<string, string> = {}): void {
  const child = spawn(program, words, { stdio: 'ignore', env: { PATH: process.env['PATH'], ...env } })
  const closed = once(child, 'close')
  t.after(async () => {
    child.kill('SIGKILL')
    await closed
  })
}

export async function startMinio(t: TestContext, directory: string): Promise<string> {
  const port = await freePortRange(1)
  const address = `127.0.0.1:${port}`
  start(t, 'minio', ['server', '--address', address, join(directory, 'minio')], {
    HOME: directory,
    MINIO_ROOT_USER: KEY.id,
    MINIO_ROOT_PASSWORD: KEY.secret,
    MINIO_DOMAIN: S3_DOMAIN,
    MINIO_CI_CD: '1',
    MINIO_BROWSER: 'off',
    MINIO_UPDATE: 'off',
  })
  const s3 = s3Client(address, KEY)
  const fields = { 'x-amz-bucket-object-lock-enabled': 'true' }
  await untilTrue(
    'MinIO has a bucket',
    async () => (await s3('PUT', '/backups', { fields }).catch(() => undefined))?.status === 200,
  )
  const body = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>`
  assert.equal((await s3('PUT', '/backups?object-lock', { body })).status, 200)
  return address
}

export async function startGarage(t: TestContext, directory: string): Promise<string> {
  const port = await freePortRange(2)
  const file = join(directory, 'garage.toml')
  const settings = [
    `metadata_dir = "${directory}/garage-meta"`,
    `data_dir = "${directory}/garage-data"`,
    'replication_factor = 1',
    `rpc_bind_addr = "127.0.0.1:${port + 1}"`,
    `rpc_public_addr = "127.0.0.1:${port + 1}"`,
    `rpc_secret = "${KEY.secret}"`,
    '[s3_api]',
    's3_region = "us-east-1"',
    `root_domain = ".${S3_DOMAIN}"`,
    `api_bind_addr = "127.0.0.1:${port}"`,
  ]
  writeFileSync(file, settings.join('\n'))
  start(t, 'garage', ['-c', file, 'server'])
  const garage = async (...words: readonly string[]): Promise<string> =>
    (await promisify(execFile)('garage', ['-c', file, ...words])).stdout
  await untilTrue('Garage answers', () => garage('status').then(Boolean, () => false))
  const [node = ''] = (await garage('node', 'id', '-q')).split('@')
  await garage('layout', 'assign', '-z', 'one', '-c', '1G', node)
  await garage('layout', 'apply', '--version', '1')
  await garage('key', 'import', '--yes', KEY.id, KEY.secret)
  await garage('bucket', 'create', 'backups')
  await garage('bucket', 'allow', '--read', '--write', 'backups', '--key', KEY.id)
  return `127.0.0.1:${port}`
}

export async function startSeaweedFs(t: TestContext, directory: string): Promise<string> {
  const port = await freePortRange(8)
  const file = join(directory, 's3.json')
  const credentials = [{ accessKey: KEY.id, secretKey: KEY.secret }]
  writeFileSync(file, JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }))
  const ports = ['s3', 'master', 'volume', 'filer'].flatMap((name, at) => [
    `-${name}.port=${port + 2 * at}`,
    `-${name}.port.grpc=${port + 2 * at + 1}`,
  ])
  const words = ['server', `-dir=${directory}`, '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-s3', `-s3.config=${file}`]
  start(
    t,
    'weed',
    [...words, ...ports, '-s3.port.iceberg=0', '-master.volumeSizeLimitMB=64', '-master.telemetry=false'],
    { HOME: directory },
  )
  const s3 = s3Client(`127.0.0.1:${port}`, KEY)
  const accepts = async (path: string): Promise<boolean> =>
    (await s3('PUT', path).catch(() => undefined))?.status === 200
  await untilTrue('SeaweedFS has a bucket', async () => accepts('/backups'))
  return `127.0.0.1:${port}`
}

/** Backs up twice, restores from the first backup, and prunes it. Resolves with what the prune wrote to stderr. */
export async function roundTrip({ at, s3 }: Source, address: string): Promise<string> {
  const location = 's3://backups/every night+größe'
  const run = async (...words: readonly string[]): ReturnType<typeof skein> => {
    const ran = await skein(words, { env: variablesOf(address, KEY) })
    assert.equal(ran.code, 0, ran.stderr)
    assert.doesNotMatch(ran.stderr, /cluster itself/)
    return ran
  }
  const { moment } = JSON.parse((await run('backup', 'create', location, '--json', ...at)).stdout) as {
    moment: string
  }
  await s3('DELETE', '/photos/cat')
  await run('backup', 'create', location, ...at)
  await run('restore', location, '--bucket', 'photos', '--at', moment, ...at)
  assert.deepEqual((await s3('GET', '/photos/cat')).bytes, LARGE.subarray(0, 200_000))
  const pruned = await run('backup', 'prune', location, '--at', moment)
  assert.match(pruned.stdout, /1 snapshot forgotten, 1 kept, \d+ KiB freed/)
  assert.match((await run('backup', 'verify', location)).stdout, /1 snapshot and 0 chunks are intact/)
  return pruned.stderr
}
