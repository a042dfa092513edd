/** Tests S3 command-line tools with unusual names, sync with deletion, pagination and conditional requests. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { Skein } from '../../../src/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing } from '../etcd/etcd.testkit.ts'

const NAMES = [
  'a+b',
  'with space',
  '100%',
  '%41',
  '日本語',
  'é🎉',
  `quote'"s`,
  'a&amp;b<c>',
  'hash#q?x=1',
  '~(1)[2]{3}',
  'back\\slash',
  ' lead',
  '..two',
  '=,:@!$*|',
  'folder/deep + %20',
  'empty',
]

let cluster: TestCluster
let directory: string
let env: NodeJS.ProcessEnv
let endpoint: string

before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'skein-s3-'))
  cluster = await startCluster(3)
  endpoint = cluster.endpoints[0] ?? ''
  const client = Skein.connect({ endpoints: cluster.endpoints })
  for (const name of ['aws', 'rclone', 's3cmd', 'copies', 'state']) await client.buckets.create(name)
  const { id, secret } = await client.accessKeys.create()
  client.close()
  // Isolate the programs from the developer's own settings.
  env = {
    PATH: process.env['PATH'],
    HOME: directory,
    LANG: 'C.UTF-8',
    AWS_ACCESS_KEY_ID: id,
    AWS_SECRET_ACCESS_KEY: secret,
    AWS_DEFAULT_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    // Disables Terraform's update check.
    CHECKPOINT_DISABLE: '1',
    RCLONE_CONFIG_SKEIN_TYPE: 's3',
    RCLONE_CONFIG_SKEIN_PROVIDER: 'Other',
    RCLONE_CONFIG_SKEIN_ENDPOINT: `http://${endpoint}`,
    RCLONE_CONFIG_SKEIN_ENV_AUTH: 'true',
  }
})
after(async () => {
  await cluster?.close()
  rmSync(directory, { recursive: true, force: true })
})

const run = async (program: string, words: readonly string[]): Promise<string> =>
  (await promisify(execFile)(program, words, { env })).stdout
const aws = (...words: string[]): Promise<string> => run('aws', ['--endpoint-url', `http://${endpoint}`, ...words])
const rclone = (...words: string[]): Promise<string> => run('rclone', words)
const s3cmd = (...words: string[]): Promise<string> =>
  run('s3cmd', ['--no-ssl', '--config=/dev/null', `--host=${endpoint}`, `--host-bucket=${endpoint}`, ...words])

/** Each tool's sync command, with deletion. A slash distinguishes local folders from buckets. */
const SYNC: Readonly<Record<string, (from: string, to: string) => Promise<string>>> = {
  aws: (from, to) => aws('s3', 'sync', '--delete', from, to),
  rclone: (from, to) => rclone('sync', from.replace('s3://', 'skein:'), to.replace('s3://', 'skein:')),
  s3cmd: (from, to) => s3cmd('sync', '--delete-removed', `${from}/`, `${to}/`),
}

const contentsIn = (at: string): Readonly<Record<string, string>> =>
  Object.fromEntries(
    readdirSync(at, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .map((path) => [path.slice(at.length + 1), readFileSync(path, 'utf8')]),
  )

for (const [program, sync] of Object.entries(SYNC))
  test(`${program} keeps unusual names, and deletes what is gone`, { skip: missing(program) }, async () => {
    const [from, back] = [join(directory, program), join(directory, `${program}-back`)]
    for (const at of [join(from, 'folder'), back]) mkdirSync(at, { recursive: true })
    for (const name of NAMES) writeFileSync(join(from, name), name === 'empty' ? '' : name)
    const all = contentsIn(from)
    assert.equal(Object.keys(all).length, NAMES.length)
    await sync(from, `s3://${program}/copy`)
    await sync(`s3://${program}/copy`, back)
    assert.deepEqual(contentsIn(back), all)
    for (const name of NAMES.slice(0, 5)) rmSync(join(from, name))
    await sync(from, `s3://${program}/copy`)
    await sync(`s3://${program}/copy`, back)
    assert.deepEqual(contentsIn(back), contentsIn(from))
    await sync(`s3://${program}/copy`, `s3://copies/${program}`)
    await sync(`s3://copies/${program}`, back)
    assert.deepEqual(contentsIn(back), contentsIn(from))
  })

test(
  'Terraform keeps its state with the settings in docs/guides/s3-clients.md',
  { skip: missing('terraform') },
  async () => {
    const page = readFileSync(new URL('../../../../docs/guides/s3-clients.md', import.meta.url), 'utf8')
    const [, settings = ''] = /```hcl\n([^`]*)```/.exec(page) ?? []
    assert.match(settings, /bucket += "state"[^]*encrypt += true/)
    const backend = settings.replace('127.0.0.1:7701', endpoint)
    const at = join(directory, 'terraform')
    mkdirSync(at)
    writeFileSync(join(at, 'main.tf'), `terraform {\n${backend}}\noutput "shop" {\n  value = "open"\n}\n`)
    const terraform = (...words: string[]): Promise<string> => run('terraform', [`-chdir=${at}`, ...words])
    await terraform('init', '-input=false')
    await terraform('apply', '-input=false', '-auto-approve')
    assert.equal((await terraform('output', '-raw', 'shop')).trim(), 'open')
    assert.match(await aws('s3', 'ls', 's3://state'), /^[^\n]* shop\.tfstate\n$/)
  },
)

test('the AWS CLI paginates, reads ranges and makes conditional requests', { skip: missing('aws') }, async () => {
  const file = join(directory, 'ten')
  writeFileSync(file, '0123456789')
  const about = (key: string): readonly string[] => ['--bucket', 'aws', '--key', key]
  for (const key of ['ten/1', 'ten/2', 'ten/3']) await aws('s3api', 'put-object', ...about(key), '--body', file)
  const pages = ['--bucket', 'aws', '--prefix', 'ten/', '--page-size', '1', '--query', 'length(Contents)']
  for (const listing of ['list-objects-v2', 'list-objects'])
    assert.equal((await aws('s3api', listing, ...pages)).trim(), '3')
  await aws('s3api', 'get-object', ...about('ten/1'), '--range', 'bytes=2-4', `${file}-part`)
  assert.equal(readFileSync(`${file}-part`, 'utf8'), '234')
  const refused = (operation: string, ...words: string[]): Promise<void> =>
    assert.rejects(aws('s3api', operation, ...about('ten/1'), ...words), (error: { readonly stderr: string }) => {
      assert.match(error.stderr, operation === 'get-object' ? /\(304\).*Not Modified/ : /PreconditionFailed/)
      return true
    })
  await refused('get-object', '--if-none-match', '*', `${file}-same`)
})
