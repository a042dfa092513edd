/** The conditional writes of providers that differ from S3, against mocks made from their documentation. */
import assert from 'node:assert/strict'
import { createHash, createHmac } from 'node:crypto'
import { test } from 'node:test'
import { simulationOf } from '../../lab/sim/simulation.ts'
import { EMPTY, utf8 } from '../../platform/base/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { World } from '../../platform/world/index.ts'
import { withDeadlines } from './deadlines.ts'
import { errorOf, MemoryS3 } from './memory-s3.testkit.ts'
import { openBucket } from './s3-backend.ts'
import type { S3Bucket, S3Request } from './s3-requests.ts'

async function checkConditions(host: string, serve: (world: World) => S3Bucket['send']): Promise<void> {
  const simulation = simulationOf({ seed: 1, yieldMacrotask })
  const { world } = simulation.process('server')
  const settings = { addressing: 'path', createIfAbsent: 'native', retryForMs: 0 } as const
  const signer = { id: 'id', secret: 'secret', region: 'auto' }
  const backend = openBucket({ world, host, bucket: 'backups', prefix: '', signer, send: serve(world), ...settings })
  const target = withDeadlines(world, backend)
  const play = async (): Promise<void> => {
    assert.equal(await target.hasConditionalWrites?.(), true)
    assert.equal(await target.put('log/1', utf8('first'), 'new'), true)
    await target.get('outage').catch(() => undefined)
    await simulation.sleep(1_000)
    assert.equal(await target.put('log/1', utf8('second'), 'new'), false)
    assert.deepEqual(await target.list(''), [{ name: 'log/1', sizeBytes: 5 }])
  }
  await simulation.runAsync(play, { untilMs: 60_000 })
}

function hasGoogleSignature({ method, path, fields }: S3Request): boolean {
  const header =
    /^GOOG4-HMAC-SHA256 Credential=id\/(\d{8}\/auto\/storage\/goog4_request),SignedHeaders=(.+),Signature=(.+)/
  const [, scope = '', names = '', signature] = header.exec(fields.get('authorization') ?? '') ?? []
  const headers = names.split(';').map((name) => `${name}:${fields.get(name)}\n`)
  const canonical = [method, path, '', headers.join(''), names, fields.get('x-goog-content-sha256')].join('\n')
  const hmac = (key: Uint8Array, part: string): Buffer => createHmac('sha256', key).update(part).digest()
  const digest = createHash('sha256').update(canonical).digest('hex')
  const lines = ['GOOG4-HMAC-SHA256', fields.get('x-goog-date'), scope, digest]
  return hmac(scope.split('/').reduce(hmac, utf8('GOOG4secret')), lines.join('\n')).toString('hex') === signature
}

function googleCloudStorage(): S3Bucket['send'] {
  const server = new MemoryS3()
  return async (request, signal) => {
    // A front end's error has no header of the service.
    if (request.path.endsWith('/outage')) return errorOf(503, 'SlowDown')
    const fields = new Map(request.fields)
    const has = (prefix: string): boolean => [...fields.keys()].some((name) => name.startsWith(prefix))
    if (has('x-amz-') && has('x-goog-')) return errorOf(400, 'ExcessHeaderValues')
    if (has('x-goog-') && !hasGoogleSignature(request)) return errorOf(403, 'SignatureDoesNotMatch')
    fields.delete('if-none-match')
    if (fields.get('x-goog-if-generation-match') === '0') fields.set('if-none-match', '*')
    const response = await server.send({ ...request, fields }, signal)
    return { ...response, fields: new Map([...(response.fields ?? []), ['x-guploader-uploadid', '1']]) }
  }
}

test('Google Cloud Storage gets its own precondition', async () =>
  checkConditions('storage.googleapis.com', googleCloudStorage))

test('Google Cloud Storage is recognised behind another name', async () => checkConditions('proxy', googleCloudStorage))

test('the probe outlasts a limit of one write a second to a name', async () =>
  checkConditions('r2', ({ clock }) => {
    const writtenMs = new Map<string, number>()
    const before = ({ method, path }: S3Request) => {
      if (method === 'GET') return undefined
      if (clock.monotonicMs() - (writtenMs.get(path) ?? -Infinity) < 1_000) return { status: 429, body: EMPTY }
      return void writtenMs.set(path, clock.monotonicMs())
    }
    return new MemoryS3({ before }).send
  }))
