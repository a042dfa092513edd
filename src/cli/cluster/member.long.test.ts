/** Adds, replaces and removes members of a real cluster under load, with the commands that `skein member` prints. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { openNodeWorld } from '../../platform/world/node/index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue, type Running } from '../cli.testkit.ts'

type Listed = { readonly id: string; readonly name: string; readonly isLearner: boolean; readonly joining: boolean }

describe('membership changes with real processes', () => {
  const temporary = temporaryDirectory()
  const key = join(temporary.path, 'cluster-key')
  const processes = new Map<string, Running>()
  const commands = new Map<string, readonly string[]>()
  const acknowledged = new Map<string, string>()
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  let addresses: string[] = []
  let client: Client
  const state = { isWriting: true }
  let writing: Promise<void> = Promise.resolve()

  after(async () => {
    state.isWriting = false
    await writing
    client?.close()
    world.stop()
    await temporary.remove()
  })

  const start = (name: string, args: readonly string[]): Running => {
    const running = startSkein(args, { cwd: temporary.path })
    commands.set(name, args)
    processes.set(name, running)
    return running
  }
  const end = async (name: string, signal: NodeJS.Signals): Promise<void> => {
    const running = processes.get(name) as Running
    running.child.kill(signal)
    await running.ended()
  }
  const member = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await skein(['member', ...words, '--endpoints', addresses.join(',')])
    assert.equal(code, 0, stderr)
    return stdout
  }
  const members = async (): Promise<readonly Listed[]> =>
    (JSON.parse(await member('list', '--json')) as { members: Listed[] }).members
  const votes = async (name: string): Promise<boolean> =>
    (await members()).some((one) => one.name === name && !one.joining && !one.isLearner)
  /** Returns the printed command that starts the new server. */
  const printed = (stdout: string): readonly string[] => {
    const line = stdout.split('\n').find((one) => one.trim().startsWith('skein server')) as string
    const [, ...words] = line.trim().replace('--cluster-key-file cluster-key', `--cluster-key-file ${key}`).split(' ')
    return words
  }
  const write = async (): Promise<void> => {
    for (let n = 0; state.isWriting; n++) {
      const [name, value] = [`w${n % 200}`, String(n)]
      try {
        await client.put(utf8(name), utf8(value))
        acknowledged.set(name, value)
      } catch (error) {
        // The write may or may not have taken effect, so it is not checked.
        if (!(error instanceof SkeinError)) throw error
        acknowledged.delete(name)
      }
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
  }

  test('a fourth server joins a cluster of three', async () => {
    const port = await freePortRange(6)
    addresses = Array.from({ length: 6 }, (_, i) => `127.0.0.1:${port + i}`)
    assert.equal((await skein(['keygen', key])).code, 0)
    const cluster = [1, 2, 3].map((i) => `S${i}=${addresses[i - 1]}`).join(',')
    for (const name of ['S1', 'S2', 'S3']) {
      const options = ['--name', name, '--cluster', cluster, '--cluster-key-file', key]
      start(name, ['server', ...options, '--data', join(temporary.path, name)])
    }
    for (const running of processes.values()) await running.line(/^serving /)
    client = connectClient(world, { endpoints: addresses, timeoutMs: 20_000 })
    await client.put(utf8('first'), utf8('1'))
    // A majority is enough for this write, but the leader refuses a new member until it has heard from every server.
    await untilTrue('all servers follow the leader', async () => {
      const { stdout } = await skein(['status', '--json', '--endpoints', addresses.slice(0, 3).join(',')])
      return (JSON.parse(stdout) as { takingPart: number }).takingPart === 3
    })
    writing = write()
    start('S4', printed(await member('add', 'S4', addresses[3] as string)))
    await untilTrue('S4 votes', async () => votes('S4'))
  })

  test('a dead member is replaced, and reports that if it comes back', async () => {
    await end('S3', 'SIGKILL')
    start('S5', printed(await member('replace', 'S3', 'S5', addresses[4] as string)))
    await untilTrue('S5 votes in its place', async () => votes('S5'))
    assert.ok((await members()).every(({ name }) => name !== 'S3'))
    for (let again = 0; again < 2; again++) {
      const back = start('S3', commands.get('S3') as readonly string[])
      assert.equal((await back.ended()).code, 6)
      assert.match(
        back.stderr(),
        /S3 \(member [0-9a-f]+\) was removed from cluster .*\n.*skein member add NAME HOST:PORT/,
      )
    }
  })

  test('a removed member exits by itself and cannot rejoin as the same member', async () => {
    await member('remove', 'S4')
    const gone = processes.get('S4') as Running
    assert.equal((await gone.ended()).code, 6)
    assert.match(gone.stderr(), /was removed from cluster/)
    const joinAgain = start('S4', commands.get('S4') as readonly string[])
    assert.equal((await joinAgain.ended()).code, 6)
  })

  test('a member that lost its disk is rejected with a hint that works', async () => {
    await end('S2', 'SIGKILL')
    rmSync(join(temporary.path, 'S2'), { recursive: true })
    const back = start('S2', commands.get('S2') as readonly string[])
    const advice = /S2 has lost its disk[^]*skein (member replace S2 NEW \S+)\s/
    await untilTrue('it is told what to do', () => advice.test(back.stderr()))
    const told = advice.exec(back.stderr())?.[1] as string
    await end('S2', 'SIGTERM')
    rmSync(join(temporary.path, 'S2'), { recursive: true })
    const [, ...words] = told.replace('NEW', 'S6').split(' ')
    start('S6', printed(await member(...words)))
    await untilTrue('S6 votes in its place', async () => votes('S6'))
    assert.deepEqual((await members()).map(({ name }) => name).sort(), ['S1', 'S5', 'S6'])
  })

  test('every server returns all acknowledged writes', async () => {
    state.isWriting = false
    await writing
    assert.ok(acknowledged.size > 50)
    for (const address of [addresses[0], addresses[4], addresses[1]] as string[]) {
      const one = connectClient(world, { endpoints: [address], timeoutMs: 20_000 })
      const { kvs } = await one.range({ key: utf8('w'), rangeEnd: utf8('x') })
      const found = new Map(kvs.map((kv) => [text(kv.key), text(kv.value)]))
      for (const [name, value] of acknowledged) assert.equal(found.get(name), value, `${name} at ${address}`)
      one.close()
    }
    // The new server needs another directory, because on the old one it would be the old member.
    assert.match(await member('replace', 'S5', addresses[2] as string), /--name S5 .*--data \S+\/S5-[0-9a-f]+$/m)
    for (const name of ['S1', 'S5', 'S6']) {
      await end(name, 'SIGTERM')
      assert.equal((processes.get(name) as Running).child.exitCode, 0)
    }
  })
})
