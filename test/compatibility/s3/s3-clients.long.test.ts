/**
 * Real S3 clients store objects on three servers while one is killed: the AWS SDK and CLI, MinIO's client, rclone,
 * s3cmd and restic.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3'
import { Upload } from '@aws-sdk/lib-storage'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { Client as Minio } from 'minio'
import { Skein } from '../../../src/index.ts'
import { missing } from '../etcd/etcd.testkit.ts'
import { pause, serverProcesses, type ServerProcesses } from '../../support/processes.testkit.ts'

const run = promisify(execFile)

/** Isolate the programs from the developer's own settings. */
const settings = (own: Readonly<Record<string, string>>): NodeJS.ProcessEnv => ({
  PATH: process.env['PATH'],
  HOME: directory,
  LANG: 'C.UTF-8',
  ...own,
})

let servers: ServerProcesses
let key: { readonly id: string; readonly secret: string }
let endpoint: string
let directory: string

before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'skein-s3-'))
  servers = await serverProcesses(3)
  for (const i of [0, 1, 2]) servers.start(i)
  await Promise.all([0, 1, 2].map((i) => servers.healthy(i)))
  endpoint = servers.endpoints[0] ?? ''
  const client = Skein.connect({ endpoints: servers.endpoints })
  for (const name of ['sdk', 'minio', 'rclone', 's3cmd', 'aws', 'restic']) await client.buckets.create(name)
  key = await client.accessKeys.create()
  client.close()
})
after(async () => {
  await servers?.close()
  rmSync(directory, { recursive: true, force: true })
})

/** The number of blob chunks on the third server's disk. */
const chunksOnDisk = (): number =>
  existsSync(join(servers.directory, 'S3', 'files'))
    ? readdirSync(join(servers.directory, 'S3', 'files'), { recursive: true }).length
    : 0

/** Runs `work`, kills the third server once it has this many new chunks, and restarts it. */
async function whileOneDies<T>(work: () => Promise<T>, pieces: number = 3): Promise<T> {
  const wanted = chunksOnDisk() + pieces
  const state = { isOver: false }
  const kill = async (): Promise<void> => {
    while (!state.isOver && chunksOnDisk() < wanted) await pause(10)
    await servers.kill(2)
  }
  const [result] = await Promise.all([work().finally(() => (state.isOver = true)), kill()])
  servers.start(2)
  await servers.healthy(2)
  return result
}

const MIB = 1_048_576

/** Creates test files, including an unusual name, an empty file and one large enough for multipart upload. */
function makeFiles(name: string, largestBytes: number = 64 * MIB): string {
  const at = join(directory, name)
  mkdirSync(join(at, 'folder', 'deep'), { recursive: true })
  for (let i = 0; i < 20; i++)
    writeFileSync(join(at, i % 2 === 0 ? '.' : 'folder', `file ${i}+ü.txt`), `${i}`.repeat(i * 999))
  writeFileSync(join(at, 'folder', 'deep', 'empty'), '')
  writeFileSync(join(at, 'film'), randomBytes(largestBytes))
  return at
}

const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex')

const contentsIn = (at: string): (readonly [string, string])[] =>
  readdirSync(at, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => [entry.name, digestOf(readFileSync(join(entry.parentPath, entry.name)))] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))

const connectSdk = (): S3Client =>
  new S3Client({
    endpoint: `http://${endpoint}`,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
  })

test('the AWS SDK writes, reads and locks while a server dies', async () => {
  const s3 = connectSdk()
  const numbers = Array.from({ length: 50 }, (_, i) => i)
  const put = (i: number): Promise<unknown> =>
    s3.send(new PutObjectCommand({ Bucket: 'sdk', Key: `n/${i}`, Body: `text ${i}` }))
  await whileOneDies(() => Promise.all(numbers.map(put)), 0)
  for (const i of numbers) {
    const { Body } = await s3.send(new GetObjectCommand({ Bucket: 'sdk', Key: `n/${i}` }))
    assert.equal(await Body?.transformToString(), `text ${i}`)
  }
  const { Contents } = await s3.send(new ListObjectsV2Command({ Bucket: 'sdk', Prefix: 'n/' }))
  assert.equal(Contents?.length, 50)
  const lock = (): Promise<boolean> =>
    s3.send(new PutObjectCommand({ Bucket: 'sdk', Key: 'lock', Body: 'me', IfNoneMatch: '*' })).then(
      () => true,
      (error: { readonly name: string }) => {
        assert.equal(error.name, 'PreconditionFailed')
        return false
      },
    )
  const races = await Promise.all(Array.from({ length: 20 }, lock))
  assert.equal(races.filter(Boolean).length, 1)
  await s3.send(new DeleteObjectCommand({ Bucket: 'sdk', Key: 'lock' }))
  assert.equal(await lock(), true)
  s3.destroy()
})

test('the AWS SDK uploads a stream of unknown length while a server dies, and a presigned URL reads it', async () => {
  const s3 = connectSdk()
  const film = randomBytes(80 * MIB + 1)
  const pieces = Array.from({ length: 81 }, (_, i) => film.subarray(i * MIB, (i + 1) * MIB))
  const params = { Bucket: 'sdk', Key: 'film', Body: Readable.from(pieces), ContentType: 'video/mp4' }
  await whileOneDies(() => new Upload({ client: s3, params }).done())
  const url = await getSignedUrl(s3, new GetObjectCommand({ Bucket: 'sdk', Key: 'film' }), { expiresIn: 600 })
  const answer = await fetch(url)
  assert.equal(answer.headers.get('content-type'), 'video/mp4')
  assert.equal(digestOf(new Uint8Array(await answer.arrayBuffer())), digestOf(film))
  const place = await getSignedUrl(s3, new PutObjectCommand({ Bucket: 'sdk', Key: 'guest' }), { expiresIn: 600 })
  assert.equal((await fetch(place, { method: 'PUT', body: 'from a guest' })).status, 200)
  const { Body } = await s3.send(new GetObjectCommand({ Bucket: 'sdk', Key: 'guest' }))
  assert.equal(await Body?.transformToString(), 'from a guest')
  s3.destroy()
})

test('MinIO’s client writes and lists', async () => {
  const [endPoint = '', port = ''] = endpoint.split(':')
  const minio = new Minio({ endPoint, port: Number(port), useSSL: false, accessKey: key.id, secretKey: key.secret })
  await minio.putObject('minio', 'a/b', 'hello')
  const parts: Buffer[] = []
  for await (const part of await minio.getObject('minio', 'a/b')) parts.push(part as Buffer)
  assert.equal(Buffer.concat(parts).toString(), 'hello')
  const names: (string | undefined)[] = []
  for await (const item of minio.listObjectsV2('minio', '', true)) names.push((item as { name?: string }).name)
  assert.deepEqual(names, ['a/b'])
  await minio.removeObject('minio', 'a/b')
})

test(
  'rclone synchronises a folder while a server dies, and finds no difference',
  { skip: missing('rclone') },
  async () => {
    const from = makeFiles('rclone')
    const env = settings({
      RCLONE_CONFIG_SKEIN_TYPE: 's3',
      RCLONE_CONFIG_SKEIN_PROVIDER: 'Other',
      RCLONE_CONFIG_SKEIN_ENDPOINT: `http://${endpoint}`,
      RCLONE_CONFIG_SKEIN_ACCESS_KEY_ID: key.id,
      RCLONE_CONFIG_SKEIN_SECRET_ACCESS_KEY: key.secret,
      RCLONE_S3_UPLOAD_CUTOFF: '16M',
    })
    const rclone = (...words: string[]): Promise<unknown> => run('rclone', words, { env })
    await whileOneDies(() => rclone('sync', from, 'skein:rclone/copy'))
    await rclone('check', '--download', from, 'skein:rclone/copy')
    rmSync(join(from, 'folder', 'deep'), { recursive: true })
    writeFileSync(join(from, 'new'), 'new')
    await rclone('sync', from, 'skein:rclone/copy')
    await rclone('check', '--download', from, 'skein:rclone/copy')
  },
)

test('s3cmd puts, lists, gets and deletes', { skip: missing('s3cmd') }, async () => {
  const from = makeFiles('s3cmd', 20 * MIB)
  const access = [`--access_key=${key.id}`, `--secret_key=${key.secret}`, '--no-ssl', '--config=/dev/null']
  const s3cmd = async (...words: string[]): Promise<string> =>
    (
      await run('s3cmd', [...access, `--host=${endpoint}`, `--host-bucket=${endpoint}`, ...words], {
        env: settings({}),
      })
    ).stdout
  writeFileSync(join(from, 'new.txt'), 'new')
  await whileOneDies(() => s3cmd('sync', `${from}/`, 's3://s3cmd/copy/'))
  assert.match(await s3cmd('ls', 's3://s3cmd/copy/'), /DIR.*folder\/[^]*file 0\+ü\.txt/)
  assert.match(await s3cmd('info', 's3://s3cmd/copy/new.txt'), /ACL: *skein: FULL_CONTROL/)
  const back = join(directory, 's3cmd-back')
  mkdirSync(back)
  await s3cmd('sync', 's3://s3cmd/copy/', `${back}/`)
  assert.deepEqual(contentsIn(back), contentsIn(from))
  await s3cmd('del', '--recursive', '--force', 's3://s3cmd/copy/')
  assert.equal(await s3cmd('ls', 's3://s3cmd/'), '')
})

test('the AWS CLI copies folders in both directions', { skip: missing('aws') }, async () => {
  const from = makeFiles('aws', 32 * MIB)
  const env = settings({
    AWS_ACCESS_KEY_ID: key.id,
    AWS_SECRET_ACCESS_KEY: key.secret,
    AWS_DEFAULT_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
  })
  const aws = async (...words: string[]): Promise<string> =>
    (await run('aws', ['--endpoint-url', `http://${endpoint}`, 's3', ...words], { env })).stdout
  await whileOneDies(() => aws('sync', from, 's3://aws/copy'))
  const back = join(directory, 'aws-back')
  await aws('sync', 's3://aws/copy', back)
  assert.deepEqual(contentsIn(back), contentsIn(from))
  await aws('rm', '--recursive', 's3://aws/copy')
  assert.equal(await aws('ls', 's3://aws/').catch(() => ''), '')
})

test('restic backs up, checks every byte and restores', { skip: missing('restic') }, async () => {
  const from = makeFiles('restic', 20 * MIB)
  const env = settings({
    AWS_ACCESS_KEY_ID: key.id,
    AWS_SECRET_ACCESS_KEY: key.secret,
    RESTIC_PASSWORD: 'secret',
    RESTIC_CACHE_DIR: join(directory, 'cache'),
    RESTIC_REPOSITORY: `s3:http://${endpoint}/restic`,
  })
  const restic = (...words: string[]): Promise<unknown> => run('restic', words, { env })
  await restic('init')
  await whileOneDies(() => restic('backup', from))
  await restic('check', '--read-data')
  const back = join(directory, 'restic-back')
  await restic('restore', 'latest', '--target', back)
  assert.deepEqual(contentsIn(back), contentsIn(from))
  await restic('forget', 'latest', '--prune')
})
