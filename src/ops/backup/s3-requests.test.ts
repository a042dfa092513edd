/** The S3 client's addressing, retries, credentials, ranges and probe, against an in-memory server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSimulation, type Simulation } from '../../lab/index.ts'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { cachedCredentials, openBucket, withDeadlines } from './index.ts'
import type { CredentialsProvider, S3Bucket, S3Credentials, Target } from './index.ts'
import { errorOf, MemoryS3 } from './memory-s3.testkit.ts'
import type { S3Request } from './s3-requests.ts'

type Stage = {
  readonly simulation: Simulation
  readonly world: World
  readonly s3: MemoryS3
  readonly open: (config?: Partial<S3Bucket>, closed?: AbortSignal) => Target
}

function bucketTest(name: string, use: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const { world } = simulation.process('command')
    const s3 = new MemoryS3()
    const usual = { world, send: s3.send, host: 'here', bucket: 'backups', prefix: 'app/' }
    const open: Stage['open'] = (config, closed) =>
      withDeadlines(world, openBucket({ ...usual, signer: { id: 'a', secret: 'b' }, ...config }), closed)
    await simulation.runAsync(async () => use({ simulation, world, s3, open }))
  })
}

const ONE = utf8('one')
const SLOW_DOWN = errorOf(503, 'SlowDown')
const hostsOf = ({ requests }: MemoryS3): readonly unknown[] =>
  requests.splice(0).map(({ fields }) => fields.get('host'))
const keyIdOf = ({ fields }: S3Request): string | undefined =>
  /Credential=(\w+)/.exec(fields.get('authorization') ?? '')?.[1]

bucketTest('the bucket goes into the host only if the path does not work, or on request', async ({ s3, open }) => {
  const [host, virtualHost] = ['s3.example:9000', 'backups.s3.example:9000']
  const hostsUsed = async (config: Partial<S3Bucket>): Promise<readonly unknown[]> => {
    const target = open(config)
    await Promise.all([target.put('a', ONE), target.put('a', ONE)])
    assert.deepEqual([...s3.files.keys()], ['app/a'])
    s3.files.clear()
    return hostsOf(s3)
  }
  assert.deepEqual(await hostsUsed({ host }), [host, host, host])
  assert.deepEqual(await hostsUsed({ host: 'backups.example' }), Array(3).fill('backups.example'))
  for (const plain of ['127.0.0.1:9000', '[::1]:9000', 'minio:9000'])
    assert.deepEqual(await hostsUsed({ host: plain }), [plain, plain])
  s3.quirks = { virtualHost }
  assert.deepEqual(await hostsUsed({ host }), [host, virtualHost, virtualHost, virtualHost])
  assert.deepEqual(await hostsUsed({ host: virtualHost }), Array(4).fill(virtualHost))
  assert.deepEqual(await hostsUsed({ host, addressing: 'virtual' }), [virtualHost, virtualHost])
  await assert.rejects(open({ host, addressing: 'path' }).get('a'), { code: 'permission-denied' })
  assert.deepEqual(hostsOf(s3), [host])
})

bucketTest('a server that ignores the host never gets an object without its bucket', async ({ s3, open }) => {
  const host = 's3.example'
  s3.quirks = { before: ({ path }) => (path.startsWith('/backups') ? errorOf(404, 'NoSuchBucket') : undefined) }
  await assert.rejects(open({ host }).put('a', ONE), { code: 'not-found', message: /no bucket backups/ })
  assert.equal(s3.files.size, 0)
})

bucketTest('a key that may not list the prefix keeps working, with one probe', async ({ s3, open }) => {
  const host = 's3.example'
  s3.quirks = { before: ({ path }) => (path.includes('?') ? errorOf(403, 'AccessDenied') : undefined) }
  const send: S3Bucket['send'] = async (request, signal) =>
    request.fields.get('host') === host
      ? s3.send(request, signal)
      : Promise.reject(new SkeinError(failure('unreachable', 'no such host')))
  const target = open({ host, send })
  for (const name of ['a', 'b']) await target.put(name, ONE)
  assert.deepEqual(
    s3.requests.map(({ method }) => method),
    ['GET', 'PUT', 'PUT'],
  )
})

bucketTest('a burst is outlasted from the first request on, with random pauses', async ({ simulation, s3, open }) => {
  const reset = new SkeinError(failure('unreachable', 'reset', { isReset: true }))
  for (const fault of [SLOW_DOWN, errorOf(500, 'InternalError'), errorOf(429, 'TooManyRequests'), reset]) {
    const endMs = simulation.nowMs + 110_000
    const sentMs: number[] = []
    s3.quirks = {
      before() {
        sentMs.push(simulation.nowMs)
        if (simulation.nowMs >= endMs) return undefined
        if (fault instanceof SkeinError) throw fault
        return fault
      },
    }
    let notices = 0
    const target = open({ onRetry: () => void notices++ })
    await Promise.all([target.put('a', ONE), target.put('b', ONE)])
    assert.ok(sentMs.length < 60)
    assert.equal(new Set(sentMs).size, sentMs.length - 1, 'only the first two requests are simultaneous')
    assert.equal(notices, 2)
  }
})

bucketTest('retries end in time, and soon for an absent server or after giving up', async (stage) => {
  const { simulation, s3, open } = stage
  const failsAfterMs = async (target: Target): Promise<number> => {
    const beganMs = simulation.nowMs
    await assert.rejects(target.get('a'), { code: 'unreachable' })
    return simulation.nowMs - beganMs
  }
  s3.quirks = { before: () => SLOW_DOWN }
  assert.equal(await failsAfterMs(open({ retryForMs: 0 })), 0)
  assert.ok(Math.abs((await failsAfterMs(open({ retryForMs: 3_000 }))) - 3_000) < 100)
  const target = open()
  assert.ok(Math.abs((await failsAfterMs(target)) - 120_000) < 1_000)
  assert.ok((await failsAfterMs(target)) < 2_000)
  await simulation.sleep(60_000)
  assert.ok((await failsAfterMs(target)) > 119_000)
  const send = async (): Promise<never> => Promise.reject(new SkeinError(failure('unreachable', 'refused')))
  assert.ok((await failsAfterMs(open({ send }))) < 2_000)
})

bucketTest('closing a target ends its calls and their retries', async ({ simulation, s3, open }) => {
  s3.quirks = { before: () => SLOW_DOWN }
  const closing = new AbortController()
  const target = open({}, closing.signal)
  const rejected = assert.rejects(target.put('a', ONE), { code: 'cancelled' })
  await simulation.sleep(5_000)
  closing.abort()
  const { length } = s3.requests
  await rejected
  await assert.rejects(target.get('a'), { code: 'cancelled' })
  await simulation.sleep(60_000)
  assert.equal(s3.requests.length, length)
})

bucketTest('the probe decides by behaviour, and leaves nothing behind', async ({ s3, open }) => {
  for (const conditions of ['known', 'ignored', 'refused'] as const) {
    s3.quirks = { conditions, losesAnswer: (_, count) => count % 3 === 0 }
    assert.equal(await open().hasConditionalWrites?.(), conditions === 'known')
    assert.equal(s3.files.size, 0)
  }
  s3.quirks = { before: ({ method }) => (method === 'PUT' ? errorOf(400, 'AuthorizationHeaderMalformed') : undefined) }
  await assert.rejects(async () => open().hasConditionalWrites?.(), { code: 'invalid-request' })
})

bucketTest('a native create-if-absent is one request, and is never emulated', async ({ s3, open }) => {
  const target = open({ createIfAbsent: 'native' })
  assert.deepEqual([await target.put('a', ONE, 'new'), await target.put('a', ONE, 'new')], [true, false])
  s3.quirks = { conditions: 'refused' }
  await assert.rejects(target.put('b', ONE, 'new'), { code: 'invalid-request' })
  assert.deepEqual([s3.requests.length, [...s3.files.keys()]], [3, ['app/a']])
})

bucketTest('a listing with a range reads only the pages that it needs', async ({ s3, open }) => {
  const target = open()
  for (let at = 10; at < 40; at++) await target.put(`log/${at}`, ONE)
  await target.put('pieces/1', ONE)
  s3.quirks = { pageSize: 2 }
  s3.requests.length = 0
  const namesOf = async (after: string, limit?: number): Promise<string> =>
    (await target.list('log/', { after, limit })).map(({ name }) => name).join()
  assert.equal(await namesOf('log/20', 3), 'log/21,log/22,log/23')
  assert.equal(s3.requests.length, 2)
  assert.equal(await namesOf('log/37'), 'log/38,log/39')
  assert.equal(await namesOf('log/39', 1), '')
})

type Issuer = { readonly calls: unknown[]; readonly provider: CredentialsProvider; isDown: boolean }

/** Takes a second to issue the keys K1, K2 and so on. */
function issuer({ simulation, world }: Stage, lifetimeMs: number): Issuer {
  const self: Issuer = {
    calls: [],
    isDown: false,
    async provider(options) {
      const number = self.calls.push(options)
      await simulation.sleep(1_000)
      if (self.isDown) throw new Error('the role is unavailable')
      const expiresMs = world.clock.wallMs() + lifetimeMs
      return { accessKeyId: `K${number}`, secretAccessKey: 's', sessionToken: 't', expiration: new Date(expiresMs) }
    },
  }
  return self
}

const openWith = ({ world, open }: Stage, provider: CredentialsProvider): Target =>
  open({ signer: cachedCredentials(world, provider, 'auto') })

bucketTest('credentials are cached until shortly before they expire, and outlive a failed refresh', async (stage) => {
  const { simulation, s3 } = stage
  const role = issuer(stage, 3_600_000)
  const target = openWith(stage, role.provider)
  const keysAfter = async (minutes: number): Promise<string> => {
    await simulation.sleep(minutes * 60_000)
    await Promise.all([target.get('a'), target.get('b')])
    return s3.requests.splice(0).map(keyIdOf).join()
  }
  assert.deepEqual([await keysAfter(0), await keysAfter(54), await keysAfter(2)], ['K1,K1', 'K1,K1', 'K2,K2'])
  role.isDown = true
  assert.deepEqual([await keysAfter(56), await keysAfter(0), role.calls.length], ['K2,K2', 'K2,K2', 3])
  await assert.rejects(keysAfter(5), {
    code: 'authentication-failed',
    message: /`credentials` function .* failed: the role is unavailable/,
  })
  role.isDown = false
  await target.get('a')
  assert.equal(s3.requests.at(-1)?.fields.get('x-amz-security-token'), 't')
})

bucketTest(
  'an expired token is replaced once for all requests, and a denial does not flood the provider',
  async (stage) => {
    const { s3 } = stage
    const role = issuer(stage, 3_600_000)
    const target = openWith(stage, role.provider)
    for (const expired of ['K1', 'K2']) {
      s3.quirks = { before: (request) => (keyIdOf(request) === expired ? errorOf(400, 'ExpiredToken') : undefined) }
      await Promise.all([target.put('a', ONE), target.put('b', ONE), target.list('log/')])
    }
    assert.deepEqual(role.calls, [undefined, { forceRefresh: true }, { forceRefresh: true }])
    s3.quirks = { before: () => errorOf(403, 'AccessDenied') }
    for (let run = 0; run < 5; run++) await assert.rejects(target.get('a'), { code: 'permission-denied' })
    assert.equal(role.calls.length, 3)
  },
)

bucketTest('a provider that hangs or returns something else is named, without its secrets', async (stage) => {
  const key = { accessKeyId: 'K', secretAccessKey: 'hidden' }
  for (const [result, message] of [
    [undefined, /returned no accessKeyId$/],
    [{ accessKeyId: 'K' }, /returned no secretAccessKey$/],
    [{ ...key, sessionToken: 'hidden\n' }, /printable ASCII in sessionToken$/],
    [{ ...key, expiration: '2030-01-01' }, /not a Date$/],
  ] as const)
    await assert.rejects(openWith(stage, async () => result as S3Credentials).get('a'), {
      code: 'invalid-request',
      message,
    })
  await assert.rejects(openWith(stage, async () => new Promise(() => {})).get('a'), { message: /took over 30 seconds/ })
  assert.equal(stage.s3.requests.length, 0)
})
