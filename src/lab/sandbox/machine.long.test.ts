/** Checks that every Node.js API is simulated, rejected or known to be pure, so new ones cannot be overlooked. */
import assert from 'node:assert/strict'
import buffer from 'node:buffer'
import crypto from 'node:crypto'
import { builtinModules } from 'node:module'
import os from 'node:os'
import { test } from 'node:test'
import { scheduler, setInterval as every } from 'node:timers/promises'
import { inspect, promisify } from 'node:util'
import vm from 'node:vm'
import zlib from 'node:zlib'
import { MODULES } from './allowlist.ts'
import { lab } from './index.ts'
import { redirected } from './redirect.ts'
import { createReplacer } from './monkey-patch.ts'
import { SimulationFailed } from './failure.ts'

/** Modules that are allowed as a whole. */
const SOUND: ReadonlySet<string> = new Set([
  // Pure modules.
  'assert',
  'assert/strict',
  'async_hooks',
  'buffer',
  'constants',
  'diagnostics_channel',
  'domain',
  'events',
  'path',
  'path/posix',
  'path/win32',
  'punycode',
  'querystring',
  'stream',
  'stream/consumers',
  'stream/promises',
  'stream/web',
  'string_decoder',
  'sys',
  'url',
  'util',
  'util/types',
  'module',
  'readline',
  'readline/promises',
  // Modules that work on top of `net`, `timers` and `process`, which are replaced.
  'net',
  'http',
  'https',
  'http2',
  'tls',
  'tty',
  'console',
  'process',
  'timers/promises',
  // Debugging modules.
  'inspector',
  'inspector/promises',
  'repl',
  'trace_events',
  'test',
  'test/reporters',
  'wasi',
  'sea',
  'sqlite',
])

test('every Node.js module is classified', () => {
  const decided = new Set(MODULES.map(({ name }) => name))
  const open = builtinModules
    .map((name) => name.replace(/^node:/, ''))
    .filter((name) => !name.startsWith('_') && !decided.has(name) && !SOUND.has(name))
  assert.deepEqual(open, [])
})

test('every function of the impure modules is replaced or allowlisted', async () => {
  const functionsOf = (module: object): ReadonlyMap<string, unknown> =>
    new Map(Object.keys(module).map((key) => [key, Reflect.get(module, key) as unknown]))
  const before = new Map(MODULES.map(({ name, module }) => [name, functionsOf(module)]))
  await redirected(() => {
    for (const { name, module, allows } of MODULES)
      for (const [key, real] of before.get(name) ?? [])
        if (typeof real === 'function' && !allows(key))
          assert.notEqual(Reflect.get(module, key), real, `${name}.${key}`)
    return Promise.resolve()
  })
  for (const { name, module } of MODULES) assert.deepEqual(functionsOf(module), before.get(name), `${name} is put back`)
})

/** Globals that are not part of the language, and that only compute or work on top of what is replaced. */
const GLOBALS = new RegExp(
  `^(?:${[
    'Buffer',
    'URL',
    'URLSearchParams',
    'Abort\\w+',
    'DOMException',
    'Event\\w*',
    'CustomEvent',
    'MessageEvent',
    'CloseEvent',
    'ErrorEvent',
    'Text\\w+',
    '\\w*Stream\\w*',
    '\\w+QueuingStrategy',
    'structuredClone',
    'atob',
    'btoa',
    'Blob',
    'FormData',
    'Headers',
    'Request',
    'Response',
    'Navigator',
    'Storage',
    'MessagePort',
    'Performance\\w*',
    'Crypto\\w*',
    'SubtleCrypto',
    'URLPattern',
    'WebAssembly',
    'clear\\w+',
  ].join('|')})$`,
)

test('every global function is replaced or known to be pure', async () => {
  const ofLanguage = new Set(vm.runInNewContext('Object.getOwnPropertyNames(globalThis)') as string[])
  const real = Object.getOwnPropertyNames(globalThis).map(
    (key) => [key, Reflect.get(globalThis, key) as unknown] as const,
  )
  await redirected(() => {
    const open = real.filter(
      ([key, value]) => typeof value === 'function' && Reflect.get(globalThis, key) === value && !ofLanguage.has(key),
    )
    assert.deepEqual(
      open.map(([key]) => key).filter((key) => !GLOBALS.test(key)),
      [],
    )
    return Promise.resolve()
  })
})

test('host information is the same in every run of a seed', async () => {
  const seen: string[] = []
  for (let i = 0; i < 2; i++)
    await lab.simulate(
      async (world) => {
        const filled = await new Promise((resolve) => {
          crypto.randomFill(new Uint8Array(4), (_, bytes) => resolve(bytes))
        })
        const began = Date.now()
        await scheduler.wait(1_000)
        await scheduler.yield()
        performance.mark('here')
        const { startTime, duration } = performance.measure('since', 'here')
        const key = crypto.generateKeySync('hmac', { length: 64 }).export().toString('hex')
        const pids = [process.pid]
        world.process('other', () => void pids.push(process.pid))
        await scheduler.wait(1)
        assert.equal(new Set(pids).size, 2)
        const wall = performance.timeOrigin + performance.now() - Date.now()
        assert.ok(Math.abs(wall) < 2, String(wall))
        seen.push(
          JSON.stringify([filled, Date.now() - began, startTime, duration, key, pids, os.hostname(), os.uptime()]),
        )
      },
      { seeds: 1 },
    )
  assert.equal(seen[0], seen[1])
  assert.match(seen[0] ?? '', /,1001,/)
  assert.notEqual(os.hostname(), 'simulated')
  assert.notEqual(process.pid, 1)
})

test('APIs that default to the current time use simulated time', async () => {
  const format = new Intl.DateTimeFormat('en', { dateStyle: 'short', timeStyle: 'medium', timeZone: 'UTC' })
  const reads: readonly (() => unknown)[] = [
    () => format.format(),
    () => format.formatToParts().map(({ value }) => value),
    () => new (new Date(0).constructor as DateConstructor)().getTime(),
    () => new File([], 'x').lastModified,
    () => new buffer.File([], 'x', { type: 'text/plain' }).lastModified,
    () => new Event('x').timeStamp,
  ]
  const seen: unknown[][] = []
  for (let i = 0; i < 2; i++) {
    await lab.simulate(
      async (world) => {
        await world.sleep(1_000)
        seen.push(reads.map((read) => read()))
        assert.equal(format.format(0), '1/1/70, 12:00:00 AM')
        assert.equal(new File([], 'x', { lastModified: 7 }).lastModified, 7)
        const event = new Event('x')
        const { timeStamp } = event
        await world.sleep(1)
        assert.equal(event.timeStamp, timeStamp)
      },
      { seeds: 1 },
    )
    await new Promise((resolve) => void setTimeout(resolve, 5))
  }
  assert.deepEqual(seen[0], seen[1])
  assert.equal(seen[0]?.[0], '1/1/26, 12:00:01 AM')
  assert.equal(new Date(0).constructor, Date)
  assert.ok(Math.abs(new File([], 'x').lastModified - Date.now()) < 1_000)
})

test('all random functions of crypto are seeded, in every overload', async () => {
  const filled = (target: ArrayBuffer | ArrayBufferView): unknown => crypto.randomFillSync(target as Uint8Array)
  const draws: readonly (() => unknown)[] = [
    () => filled(new ArrayBuffer(8)),
    () => filled(new Uint32Array(2)),
    () => filled(new DataView(new ArrayBuffer(8))),
    () => crypto.getRandomValues(new Uint8Array(8)),
    () => crypto.randomBytes(8),
    () => promisify(crypto.randomBytes)(8),
    () => crypto.randomInt(2 ** 40),
    () => new Promise((resolve) => crypto.randomInt(5, 2 ** 40, (_, drawn) => resolve(drawn))),
    () => crypto.randomUUID(),
    () => globalThis.crypto.randomUUID(),
    async () => (await promisify(crypto.generateKey)('aes', { length: 128 })).export(),
  ]
  const seen = new Map<number, string[]>([1, 1, 2].map((seed) => [seed, []]))
  for (const seed of [1, 1, 2])
    await lab.simulate(
      async () => {
        const drawn: unknown[] = []
        for (const draw of draws) drawn.push(await draw())
        seen.get(seed)?.push(inspect(drawn))
      },
      { seed, seeds: 1 },
    )
  const [first, again] = seen.get(1) ?? []
  assert.equal(first, again)
  assert.notEqual(first, seen.get(2)?.[0])
  assert.doesNotMatch(first ?? '', /<00 00 00/)
})

test('intervals of timers/promises keep ticking while the consumer is busy, as in Node.js', async () => {
  await lab.simulate(
    async () => {
      const began = Date.now()
      const aborter = new AbortController()
      const at: number[] = []
      const ticking = async (): Promise<void> => {
        for await (const value of every(100, 'tick', { signal: aborter.signal })) {
          assert.equal(value, 'tick')
          at.push(Date.now() - began)
          if (at.length === 1) await scheduler.wait(250)
          if (at.length === 5) setTimeout(() => aborter.abort(), 50)
        }
      }
      await assert.rejects(ticking(), { name: 'AbortError', code: 'ABORT_ERR' })
      assert.deepEqual([...at, Date.now() - began], [100, 350, 350, 400, 500, 550])
      for await (const _ of every(10)) break
    },
    { seeds: 1 },
  )
})

const TEXT = new Uint8Array(8)
/** The smallest valid module. */
const WASM = Uint8Array.of(0, 0x61, 0x73, 0x6d, 1, 0, 0, 0)
/** The types for WebAssembly come only with those for browsers, so this file has its own. */
const wasm = Reflect.get(globalThis, 'WebAssembly') as Readonly<
  Record<'compile' | 'instantiate' | 'compileStreaming' | 'instantiateStreaming', (source: object) => Promise<object>>
> & { readonly Module: new (bytes: Uint8Array) => object }
const EC = crypto.generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
const RSA = crypto.generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey
const PEM = { type: 'pkcs8', format: 'pem' } as const
const PSS = { key: RSA, padding: crypto.constants.RSA_PKCS1_PSS_PADDING }

test('deterministic signatures are made and verified in simulation order', async () => {
  const ed25519 = crypto.generateKeyPairSync('ed25519')
  const signature = crypto.sign(null, TEXT, ed25519.privateKey)
  const pem = RSA.export(PEM)
  // Saturate the thread pool, so a signature computed there would arrive too late.
  const busy = [1, 2, 3, 4].map(() => promisify(crypto.pbkdf2)('', '', 100_000, 64, 'sha512'))
  await lab.simulate(
    async () => {
      const order: string[] = []
      crypto.sign(null, TEXT, ed25519.privateKey, (_, made) => void order.push(made.equals(signature) ? 'signed' : ''))
      crypto.verify(null, TEXT, ed25519.publicKey, signature, (_, isGood) => void order.push(String(isGood)))
      await scheduler.wait(1)
      assert.deepEqual(order, ['signed', 'true'])
      assert.deepEqual(crypto.sign('sha256', TEXT, pem), crypto.createSign('sha256').update(TEXT).sign(RSA))
    },
    { seeds: 1 },
  )
  await Promise.all(busy)
})

test('APIs that use other threads, unseeded randomness or process control are rejected', async () => {
  const cases: readonly [string, () => unknown][] = [
    ['crypto.generateKeyPairSync()', () => crypto.generateKeyPairSync('ed25519')],
    ['crypto.generatePrimeSync()', () => crypto.generatePrimeSync(8)],
    ['crypto.sign() by ec', () => crypto.sign('sha256', TEXT, EC)],
    ['crypto.sign() by ec', () => crypto.createSign('sha256').update(TEXT).sign(EC.export(PEM))],
    ['crypto.sign() by rsa-pss', () => crypto.sign('sha256', TEXT, PSS)],
    ['zlib.createGzip()', () => zlib.createGzip()],
    ['globalThis.MessageChannel()', () => new MessageChannel()],
    ['URL.createObjectURL()', () => URL.createObjectURL(new Blob([]))],
    ['WebAssembly.compile()', () => wasm.compile(WASM)],
    ['WebAssembly.instantiate()', () => wasm.instantiate(WASM)],
    ['WebAssembly.instantiate()', () => wasm.instantiate(new wasm.Module(WASM))],
    ['WebAssembly.compileStreaming()', () => wasm.compileStreaming(new Response(WASM))],
    ['WebAssembly.instantiateStreaming()', () => wasm.instantiateStreaming(new Response(WASM))],
    ['performance.nodeTiming', () => performance.nodeTiming.duration],
    ['process.exit()', () => process.exit(1)],
    ['process.report.getReport()', () => process.report.getReport()],
    ['process.kill()', () => process.kill(process.pid, 0)],
    ['vm.runInNewContext()', () => vm.runInNewContext('Date.now()') as unknown],
  ]
  for (const [what, act] of cases)
    await assert.rejects(lab.simulate(act, { seeds: 1 }), (error) => {
      assert.ok(error instanceof SimulationFailed)
      assert.ok(error.message.includes(`${what} inside a simulation`), error.message)
      return true
    })
})

test('synchronous WebAssembly compilation is allowed', async () => {
  await lab.simulate(() => assert.ok(new wasm.Module(WASM) instanceof wasm.Module), { seeds: 1 })
  assert.ok((await wasm.compile(WASM)) instanceof wasm.Module)
  assert.ok(performance.nodeTiming.duration > 0)
})

test('a patched value differs only inside the sandbox, and is restored', () => {
  const holder = { name: 'real' }
  let isInside = true
  const guest = { pid: 7 } as never
  const { value, restore } = createReplacer(() => (isInside ? guest : undefined))
  value(holder, 'name', ({ pid }) => pid)
  assert.equal(holder.name, 7)
  isInside = false
  assert.equal(holder.name, 'real')
  restore()
  assert.deepEqual(Object.getOwnPropertyDescriptor(holder, 'name')?.value, 'real')
})
