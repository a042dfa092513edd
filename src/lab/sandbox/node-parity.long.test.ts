/** Runs programs outside of a simulation and then inside, and checks that they do the same. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFile } from 'node:child_process'
import crypto from 'node:crypto'
import dns from 'node:dns'
import fs from 'node:fs'
import { createServer, get } from 'node:http'
import { connect } from 'node:net'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import zlib from 'node:zlib'
import { lab } from './index.ts'

/** Many libraries take timers like this when they are loaded, before any simulation begins. */
const sleep = promisify(setTimeout)
const turn = promisify(setImmediate)
const own = { setTimeout, clearTimeout, setInterval, setImmediate }

async function assertAlike(program: () => Promise<unknown>): Promise<void> {
  const outside = await program()
  let inside: unknown
  await lab.simulate(async () => (inside = await program()), { seeds: 2, verify: true })
  assert.deepEqual(inside, outside)
}

test('timer functions captured before a simulation follow the simulated clock', async () => {
  await assertAlike(async () => [await sleep(5, 'slept'), await turn('turned')])
  await assertAlike(async () => {
    const ran: unknown[] = []
    const cleared = own.setTimeout(() => ran.push('cleared'), 1)
    own.clearTimeout(cleared)
    clearTimeout(own.setTimeout(() => ran.push('cleared too'), 1))
    const again = own.setTimeout((text: string) => ran.push(text), 1, 'once')
    const ticking = own.setInterval(() => {
      ran.push('tick')
      if (ran.filter((one) => one === 'tick').length === 2) clearInterval(ticking)
    }, 2)
    own.setImmediate(() => ran.push('immediate'))
    await pause(30)
    again.refresh()
    await pause(30)
    return ran.map(String).toSorted()
  })
  const began = performance.now()
  await lab.simulate(async (world) => {
    await sleep(3_000_000)
    assert.ok(world.nowMs >= 3_000_000)
  })
  assert.ok(performance.now() - began < 3_000_000)
})

test('a timer kept across and beyond simulations follows the current clock', async () => {
  let ticks = 0
  let hear = (): void => {}
  const tick = (): void => {
    ticks++
    hear()
  }
  const kept = { timer: setTimeout(tick, 1) }
  await pause(10)
  for (const seed of [1, 2])
    await lab.simulate(
      async () => {
        kept.timer.refresh()
        await pause(10)
        if (seed === 1) kept.timer = setTimeout(tick, 1)
        await pause(10)
      },
      { seed, seeds: 1 },
    )
  assert.equal(ticks, 4)
  const ticked = new Promise<void>((resolve) => (hear = resolve))
  kept.timer.refresh()
  // The kept timer does not keep the process alive, so this one does.
  const alive = setInterval(() => {}, 1_000)
  await ticked
  clearInterval(alive)
})

test('a timer can be cleared by its number, is `this` in its callback, and stays cleared', async () => {
  await assertAlike(async () => {
    const ran: unknown[] = []
    clearTimeout(+setTimeout(() => ran.push('by number'), 1))
    clearInterval(String(+setInterval(() => ran.push('by text'), 1)))
    const timers = { [+setTimeout(() => ran.push('by key'), 1)]: true }
    for (const key of Object.keys(timers)) clearTimeout(key)
    const closed = setTimeout(() => ran.push('closed'), 1)
    clearTimeout(closed)
    closed.refresh()
    const timer = setTimeout(function (this: unknown) {
      ran.push(this === timer)
    }, 1)
    await pause(20)
    return ran
  })
})

test('a non-function callback is rejected as in Node.js', async () => {
  const names = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask']
  await assertAlike(async () =>
    names.map((name) => {
      try {
        return (Reflect.get(globalThis, name) as (none: undefined) => unknown)(undefined)
      } catch (error) {
        return String(error)
      }
    }),
  )
})

test('AsyncLocalStorage context propagates through timers, sockets and requests', async () => {
  const storage = new AsyncLocalStorage<string>()
  const seen: string[] = []
  const see = (where: string): unknown => seen.push(`${where}: ${storage.getStore()}`)
  await lab.simulate(
    async (world) => {
      world.process('api', () => void createServer((_, response) => response.end('here')).listen(80))
      await world.sleep(10)
      await storage.run('ann', async () => {
        await new Promise<void>((resolve) => void setTimeout(() => resolve(void see('timer')), 1))
        await new Promise<void>((resolve) => void own.setTimeout(() => resolve(void see('own timer')), 1))
        AbortSignal.timeout(1).addEventListener('abort', () => see('signal'))
        await new Promise<void>((resolve) => {
          const socket = connect(80, 'api', () => resolve(void see('socket')))
          socket.on('close', () => see('end')).end()
        })
        await new Promise<void>((resolve) => void get('http://api/', () => resolve(void see('response'))))
        await world.sleep(10)
      })
    },
    { seeds: 1 },
  )
  const places = ['timer', 'own timer', 'signal', 'socket', 'end', 'response']
  assert.deepEqual(new Set(seen), new Set(places.map((place) => `${place}: ann`)))
})

/** Runs a program in a process of its own, and returns what it prints. */
async function printed(program: string): Promise<string> {
  const head = `import { lab } from ${JSON.stringify(new URL('index.js', import.meta.url).href)}`
  const args = ['--input-type=module', '--eval', `${head}\n${program}`]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args)
  return stdout + stderr
}

test('writes to descriptors 1 and 2 are printed', async () => {
  const program = `
    import fs from 'node:fs'
    import { promisify } from 'node:util'
import zlib from 'node:zlib'
    await lab.simulate(async () => {
      const counts = [
        fs.writeSync(1, 'a text, '),
        fs.writeSync(1, Buffer.from('not some bytes, '), 4),
        fs.writevSync(1, [Buffer.from('a '), Buffer.from('list, ')]),
        (await promisify(fs.write)(1, Buffer.from('later '))).bytesWritten,
      ]
      await promisify(fs.fsync)(1)
      fs.writeSync(2, String(counts))
    }, { seeds: 1 })`
  assert.equal(await printed(program), 'a text, some bytes, a list, later 8,12,8,6')
  await assert.rejects(
    lab.simulate(() => fs.writeSync(77, 'a file')),
    /fs\.writeSync\(\) inside a simulation/,
  )
})

test('dns.lookup resolves process names', async () => {
  await lab.simulate(async () => {
    assert.deepEqual(await dns.promises.lookup('api', { all: true }), [{ address: 'api', family: 4 }])
    const { address } = await promisify(dns.lookup)('localhost')
    assert.equal(address, '127.0.0.1')
  })
})

test('web streams work in a process that has used none before', async () => {
  const program = `
    import { createServer } from 'node:http'
    await lab.simulate(async (world) => {
      world.process('echo', () => void createServer((request, response) => request.pipe(response)).listen(80))
      await world.sleep(10)
      const { body } = await fetch(new Request('http://echo/', { method: 'POST', body: 'sent' }))
      for await (const part of body) console.log(new TextDecoder().decode(part))
    }, { seeds: 1 })`
  assert.equal(await printed(program), 'sent\n')
})

test('thread-pool functions with synchronous equivalents are allowed', async () => {
  await assertAlike(async () => {
    const packed = await promisify(zlib.gzip)('a text')
    const told = await promisify(zlib.gunzip)(Buffer.from('no archive')).catch((error: Error) => error.message)
    const keys = [
      await promisify(crypto.pbkdf2)('password', 'salt', 2, 8, 'sha256'),
      await promisify<string, string, number, Buffer>(crypto.scrypt)('password', 'salt', 8),
    ]
    const digest = await globalThis.crypto.subtle.digest('SHA-256', Buffer.from('a text'))
    return [String(await promisify(zlib.gunzip)(packed)), told, keys, Buffer.from(digest).toString('hex')]
  })
})
