/** Tests S3 command-line tools on versioned buckets: inspecting versions and undoing changes. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { Skein, type Client } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

let cluster: TestCluster
let client: Client
let directory: string
let env: NodeJS.ProcessEnv
let endpoint: string

before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'skein-undo-'))
  cluster = await startCluster(3)
  endpoint = `http://${cluster.endpoints[0]}`
  client = Skein.connect({ endpoints: cluster.endpoints })
  for (const name of ['aws', 'rclone', 'restic']) {
    await client.buckets.create(name)
    if (name !== 'aws') await client.buckets.keepVersions(name, { days: 30 })
  }
  const { id, secret } = await client.accessKeys.create()
  // Isolate the programs from the developer's own settings.
  env = {
    PATH: process.env['PATH'],
    HOME: directory,
    LANG: 'C.UTF-8',
    AWS_ACCESS_KEY_ID: id,
    AWS_SECRET_ACCESS_KEY: secret,
    AWS_DEFAULT_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    RCLONE_CONFIG_SKEIN_TYPE: 's3',
    RCLONE_CONFIG_SKEIN_PROVIDER: 'Other',
    RCLONE_CONFIG_SKEIN_ENDPOINT: endpoint,
    RCLONE_CONFIG_SKEIN_ENV_AUTH: 'true',
    RESTIC_PASSWORD: 'secret',
    RESTIC_CACHE_DIR: join(directory, 'cache'),
    RESTIC_REPOSITORY: `s3:${endpoint}/restic`,
  }
})
after(async () => {
  client?.close()
  await cluster?.close()
  rmSync(directory, { recursive: true, force: true })
})

const run = async (program: string, words: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, words, { env })).stdout
const aws = (...words: string[]): Promise<string> => run('aws', ['--endpoint-url', endpoint, ...words])
const rclone = (...words: string[]): Promise<string> => run('rclone', words)

const fileWith = (text: string): string => {
  const path = join(directory, 'cat.txt')
  writeFileSync(path, text)
  return path
}

test('the AWS CLI lists, restores and deletes old versions', { skip: missing('aws') }, async () => {
  const of = ['--bucket', 'aws', '--key', 'cat.txt']
  const api = async (operation: string, ...words: string[]): Promise<string> =>
    (await aws('s3api', operation, '--output', 'text', ...words)).trim()
  await api('put-bucket-versioning', '--bucket', 'aws', '--versioning-configuration', 'Status=Enabled')
  const first = await api('put-object', ...of, '--body', fileWith('one'), '--query', 'VersionId')
  await aws('s3', 'cp', fileWith('two'), 's3://aws/cat.txt')
  await aws('s3', 'rm', 's3://aws/cat.txt')
  assert.equal(await aws('s3', 'ls', 's3://aws/').catch(() => ''), '')
  const listed = await api('list-object-versions', '--bucket', 'aws', '--query', 'Versions[].[VersionId,IsLatest]')
  assert.match(listed, new RegExp(`^\\w+\tFalse\n${first}\tFalse$`))
  const back = join(directory, 'back')
  await api('get-object', ...of, '--version-id', first, back)
  assert.equal(readFileSync(back, 'utf8'), 'one')
  await api('copy-object', ...of, '--copy-source', `aws/cat.txt?versionId=${first}`)
  assert.equal(await aws('s3', 'cp', 's3://aws/cat.txt', '-'), 'one')
  const ids = '{Objects: [Versions, DeleteMarkers][].{Key: Key, VersionId: VersionId}}'
  const all = await aws('s3api', 'list-object-versions', '--bucket', 'aws', '--output', 'json', '--query', ids)
  await api('delete-objects', '--bucket', 'aws', '--delete', all)
  await aws('s3', 'rb', 's3://aws')
})

test('rclone shows old versions by their times, and cleans them up', { skip: missing('rclone') }, async () => {
  for (const text of ['one', 'two', 'three']) await rclone('copyto', fileWith(text), 'skein:rclone/cat.txt')
  await rclone('copyto', fileWith('gone'), 'skein:rclone/dog.txt')
  await rclone('deletefile', 'skein:rclone/dog.txt')
  const names = async (...words: string[]): Promise<readonly string[]> =>
    (await rclone('lsf', ...words, 'skein:rclone')).split('\n').filter((name) => name !== '')
  assert.deepEqual(await names(), ['cat.txt'])
  const all = await names('--s3-versions')
  assert.deepEqual(all.map((name) => name.replace(/-v[\d-]+/, '-v')).sort(), [
    'cat-v.txt',
    'cat-v.txt',
    'cat.txt',
    'dog-v.txt',
  ])
  const contents = await Promise.all(all.map((name) => rclone('cat', '--s3-versions', `skein:rclone/${name}`)))
  assert.deepEqual(contents.sort(), ['gone', 'one', 'three', 'two'])
  await rclone('backend', 'cleanup-hidden', 'skein:rclone')
  assert.deepEqual(await names('--s3-versions'), ['cat.txt'])
})

test('a deleted restic repository is undeleted intact', { skip: missing('restic') }, async () => {
  const restic = (...words: string[]): Promise<string> => run('restic', words)
  const from = join(directory, 'from')
  mkdirSync(from)
  writeFileSync(join(from, 'large'), Buffer.alloc(3_000_000, 'skein '))
  await restic('init')
  await restic('backup', from)
  await rclone('delete', 'skein:restic')
  await assert.rejects(restic('snapshots'))
  const names = await client.buckets.undelete('restic', 600_000)
  assert.ok(names.includes('config') && names.some((name) => name.startsWith('data/')), names.join(' '))
  await restic('unlock')
  await restic('check', '--read-data')
  const to = join(directory, 'to')
  await restic('restore', 'latest', '--target', to)
  assert.deepEqual(readFileSync(join(to, from, 'large')), readFileSync(join(from, 'large')))
  await restic('forget', 'latest', '--prune')
})
