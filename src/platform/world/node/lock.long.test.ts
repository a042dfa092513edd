/**
 * The lock on a data directory has one holder at a time, whatever kind of processes compete for it and however they
 * end.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import fs, { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { hostname, tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { networkFileSystem } from './file-systems.ts'
import { lockBySocket } from './lock-socket.ts'
import { lockByFile } from './lock-process.ts'
import { isLockFile, takeLock } from './lock.ts'

function directoryFor(t: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'skein-lock-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  return path
}

const moduleUrl = (name: string): string => new URL(`./${name}.js`, import.meta.url).href

/** Runs the text of a module in a process of its own. `ended` resolves with its output. */
function startScript(t: TestContext, text: string, args: readonly string[], wrapper: readonly string[] = []) {
  const [program, ...words] = [...wrapper, process.execPath, '--input-type=module', '-e', text, ...args]
  const child = spawn(program as string, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => child.kill('SIGKILL'))
  let printed = ''
  child.stdout.setEncoding('utf8').on('data', (more: string) => (printed += more))
  const ended = new Promise<string>((resolve) => child.on('close', () => resolve(printed)))
  const said = new Promise<void>((resolve) => child.stdout.once('data', () => resolve()))
  return { child, ended, said }
}

/** Takes the lock of a directory, prints the result, and holds the lock until the process is ended. */
const HOLDER = `const { takeLock } = await import(process.argv[1])
  const taken = await takeLock(process.argv[2])
  console.log(taken.ok ? 'locked' : taken.error.message)
  if (taken.ok) setInterval(() => {}, 1000)`

test('a lock is released however its process exits', async (t) => {
  const path = directoryFor(t)
  const { child, ended, said } = startScript(t, HOLDER, [moduleUrl('lock'), path])
  await said
  const refused = await takeLock(path)
  assert.ok(!refused.ok && refused.error.code === 'data-in-use')
  assert.equal(refused.error.details?.['processId'], child.pid)
  child.kill('SIGKILL')
  assert.equal(await ended, 'locked\n')
  const taken = await takeLock(path)
  assert.ok(taken.ok)
  taken.value.release()
})

const mayUnshare = spawnSync('unshare', ['-n', 'true']).status === 0
const noNamespaces = mayUnshare || process.env['CI'] === 'true' ? false : 'it takes root and the program unshare'
test('a server in another container is excluded, and the error names the holder', { skip: noNamespaces }, async (t) => {
  const path = directoryFor(t)
  const taken = await takeLock(path)
  assert.ok(taken.ok)
  const other = await startScript(t, HOLDER, [moduleUrl('lock'), path], ['unshare', '-n']).ended
  assert.match(other, /is in use by a server in another container/)
  assert.ok(other.includes(`process ${process.pid} of host ${hostname()}`), other)
  taken.value.release()
  const next = startScript(t, HOLDER, [moduleUrl('lock'), path], ['unshare', '-n'])
  await next.said
  const refused = await takeLock(path)
  assert.ok(!refused.ok && refused.error.code === 'data-in-use')
  // The process id is left out, because it may belong to another program in this container.
  assert.equal(refused.error.details?.['processId'], undefined)
  next.child.kill('SIGKILL')
  assert.equal(await next.ended, 'locked\n')
})

/**
 * Takes the lock again and again. While it holds the lock, its own name must stay in the file `holder`, and it must
 * never find the name of a living process there.
 */
const CONTENDER = `import fs from 'node:fs'
  const [, module, path, rounds] = process.argv
  const { lockBySocket } = await import(module)
  const file = path + '.holder'
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
  const isAlive = (pid) => { try { return pid > 0 && process.kill(pid, 0) } catch { return false } }
  const holder = () => Number(fs.readFileSync(file, 'utf8'))
  for (let held = 0; held < Number(rounds); ) {
    const lock = await lockBySocket(path)
    if (lock === undefined) { await pause(Math.random() * 3); continue }
    if (isAlive(holder())) console.log('two at once')
    fs.writeFileSync(file, String(process.pid))
    await pause(Math.random() * 3)
    if (holder() !== process.pid) console.log('another one came')
    held++
    // The file is cleared first, because a killed process keeps its id for a while.
    fs.writeFileSync(file, '0')
    // The last time, the process ends without releasing anything.
    if (held === Number(rounds)) process.kill(process.pid, 'SIGKILL')
    lock.release()
  }`

test('the lock has one holder at a time among many competing and crashing processes', async (t) => {
  const path = directoryFor(t)
  writeFileSync(`${path}.holder`, '0')
  t.after(() => rmSync(`${path}.holder`))
  const contenders = Array.from({ length: 8 }, () => startScript(t, CONTENDER, [moduleUrl('lock-socket'), path, '5']))
  assert.deepEqual(await Promise.all(contenders.map(({ ended }) => ended)), Array(8).fill(''))
  const left = readdirSync(path)
  assert.ok(left.every(isLockFile))
  const last = Math.max(...left.map((name) => Number(/^LOCK\.(\d+)$/.exec(name)?.[1] ?? 0)))
  assert.ok(last >= 40, 'names are never used again')
})

test('a process that was paused before its link withdraws, even if its name is free again', async (t) => {
  const path = directoryFor(t)
  const link = fs.promises.link
  let proceed = (): void => undefined
  const isPaused = new Promise<void>((paused) => {
    const pause = async (from: string, to: string): Promise<void> => {
      mocked.mock.restore()
      await new Promise<void>((resolve) => {
        proceed = resolve
        paused()
      })
      await link(from, to)
    }
    const mocked = t.mock.method(fs.promises, 'link', pause)
  })
  const late = lockBySocket(path)
  await isPaused
  for (let i = 0; i < 3; i++) (await lockBySocket(path))?.release()
  const holder = await lockBySocket(path)
  assert.ok(holder !== undefined)
  assert.ok(!readdirSync(path).includes('LOCK.1'))
  proceed()
  assert.equal(await late, undefined)
  assert.deepEqual(readdirSync(path).toSorted(), ['LOCK.3', 'LOCK.4'])
  holder.release()
})

test('leftovers of interrupted attempts are removed', async (t) => {
  const path = directoryFor(t)
  writeFileSync(join(path, 'LOCK-0123456789abcdef'), '')
  const lock = await lockBySocket(path)
  assert.deepEqual(readdirSync(path), ['LOCK.1'])
  lock?.release()
})

test('a regular file in place of the last socket holds no lock, whichever error connect gives', async (t) => {
  const path = directoryFor(t)
  writeFileSync(join(path, 'LOCK.7'), '')
  for (const errno of ['ECONNREFUSED', 'ENOTSOCK']) {
    const connect = t.mock.method(net, 'connect', () =>
      new net.Socket().destroy(Object.assign(new Error('refused'), { code: errno })),
    )
    const lock = await lockBySocket(path)
    connect.mock.restore()
    assert.ok(lock !== undefined)
    lock.release()
  }
})

test(
  'a path that is longer than a socket’s address can be locked',
  { skip: !fs.existsSync('/proc/self/fd') },
  async (t) => {
    const path = join(directoryFor(t), 'd'.repeat(100), 'e'.repeat(100))
    mkdirSync(path, { recursive: true })
    const taken = await takeLock(path)
    assert.ok(taken.ok && taken.value.weakness === undefined)
    assert.equal(await lockBySocket(path), undefined)
    taken.value.release()
  },
)

test('a file system without sockets or links is usable, with a warning', async (t) => {
  const path = directoryFor(t)
  for (const [operation, errno] of [
    ['link', 'EPERM'],
    ['open', 'ENOTSUP'],
  ] as const) {
    const refuse = t.mock.method(fs.promises, operation, async () =>
      Promise.reject(Object.assign(new Error('refused'), { code: errno })),
    )
    const taken = await takeLock(path)
    refuse.mock.restore()
    assert.ok(taken.ok)
    assert.match(taken.value.weakness ?? '', /cannot hold the lock that keeps out servers in other containers/)
    assert.ok(!(await takeLock(path)).ok)
    taken.value.release()
  }
})

test('an attempt that fails on a full disk leaves the directory free for the next one', async (t) => {
  const path = directoryFor(t)
  const refuse = t.mock.method(fs.promises, 'writeFile', async () =>
    Promise.reject(Object.assign(new Error('no space left'), { code: 'ENOSPC' })),
  )
  const failed = await takeLock(path)
  refuse.mock.restore()
  assert.ok(!failed.ok && failed.error.code !== 'data-in-use')
  const taken = await takeLock(path)
  assert.ok(taken.ok, 'the failed attempt gave everything back')
  taken.value.release()
})

const isLinux = process.platform === 'linux'
test(
  'this version and older ones that take only the abstract socket exclude each other',
  { skip: !isLinux },
  async (t) => {
    const path = directoryFor(t)
    const { dev, ino } = fs.statSync(path, { bigint: true })
    const listenAsBefore = (): Promise<net.Server | undefined> =>
      new Promise((resolve) => {
        const server = net.createServer()
        server.once('error', () => resolve(undefined))
        server.listen({ path: `\0skein-lock-${dev}-${ino}` }, () => resolve(server))
      })
    const taken = await takeLock(path)
    assert.ok(taken.ok)
    assert.equal(await listenAsBefore(), undefined)
    taken.value.release()
    const before = await listenAsBefore()
    assert.ok(before !== undefined)
    const refused = await takeLock(path)
    assert.ok(!refused.ok && refused.error.code === 'data-in-use')
    before.close()
  },
)

test('the workers of a node:cluster exclude each other', async (t) => {
  const script = `import cluster from 'node:cluster'
    const [, module, path] = process.argv
    const { takeLock } = await import(module)
    if (cluster.isPrimary) {
      const told = []
      for (let i = 0; i < 2; i++) cluster.fork().on('message', (said) => {
        if (told.push(said) < 2) return
        console.log(told.sort().join())
        cluster.disconnect()
      })
    } else process.send((await takeLock(path)).ok)`
  const path = directoryFor(t)
  const file = join(path, 'workers.mjs')
  writeFileSync(file, script.replaceAll('const [, module, path]', 'const [, , module, path]'))
  const { stdout } = spawnSync(process.execPath, [file, moduleUrl('lock'), path], { encoding: 'utf8' })
  assert.equal(stdout, 'false,true\n')
})

test('the file lock excludes a live holder and takes over from a dead one', async (t) => {
  const path = directoryFor(t)
  const first = await lockByFile(path)
  assert.ok(first.ok)
  const second = await lockByFile(path)
  assert.ok(!second.ok && second.error.code === 'data-in-use')
  first.value.release()
  for (const dead of ['', '999999999 5\n', `${process.pid} 5\n`]) {
    writeFileSync(join(path, 'LOCK'), dead)
    const successor = await lockByFile(path)
    assert.ok(successor.ok)
    assert.ok(!(await lockByFile(path)).ok)
    successor.value.release()
  }
})

test('network file systems are recognised', { skip: !isLinux }, () => {
  assert.equal(networkFileSystem(0x6969), 'NFS')
  // A system of 32 bits returns this type as a negative number.
  assert.equal(networkFileSystem(0xff534d42 | 0), 'CIFS')
  assert.equal(networkFileSystem(0xef53), undefined)
})

test('the file LOCK names the host as well', async (t) => {
  const path = directoryFor(t)
  const taken = await takeLock(path)
  assert.ok(taken.ok)
  assert.match(readFileSync(join(path, 'LOCK'), 'utf8'), new RegExp(`^${process.pid} \\d+ ${hostname()}\n$`))
  taken.value.release()
})
