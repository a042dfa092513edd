/** `skein up --max-servers` and `skein scale`, with real processes. They share cores, so the minimum drives them. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { SkeinError } from '../../platform/base/index.ts'
import { codecs, type Client } from '../../client/index.ts'
import { readClusterFile } from '../../ops/node/supervisor/index.ts'
import { freePortRange, skein, startCluster, startSkein, temporaryDirectory, untilTrue } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'
import { type Autoscaling, setUpPolicy } from './autoscale.ts'

type Local = {
  readonly client: Client
  readonly directory: string
  readonly port: number
  /** Runs a command against the cluster, and returns its output. */
  readonly run: (...args: string[]) => Promise<string>
  readonly reaches: (servers: number) => Promise<void>
  readonly restart: () => Promise<void>
}

/** Repeats an idempotent call through an election, which eight servers on a busy machine may cause at any time. */
async function despiteElections<T>(call: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call()
    } catch (error) {
      const mayPass = error instanceof SkeinError && (error.retryable || error.code === 'outcome-unknown')
      if (!mayPass || attempt === 20) throw error
      await sleep(500)
    }
  }
}

async function withAutoscaling(use: (local: Local) => Promise<void>, founders = 3): Promise<void> {
  const temporary = temporaryDirectory()
  const directory = join(temporary.path, 'data')
  const port = await freePortRange(8)
  const flags = ['--data', directory, '--servers', String(founders), '--max-servers', '8', '--port', String(port)]
  let cluster = await startCluster(flags)
  const stop = async (): Promise<void> => {
    cluster.child.kill('SIGTERM')
    await cluster.ended()
  }
  const endpoints = [0, 1, 2].map((n) => `127.0.0.1:${port + n}`)
  const run = async (...args: string[]): Promise<string> => {
    const command = [...args, '--data', directory, ...(args[0] === 'kill' ? [] : ['--timeout', '60s'])]
    let ran = await skein(command)
    for (let attempt = 1; attempt < 10 && ran.stderr.includes('no-leader'); attempt++) ran = await skein(command)
    assert.equal(ran.code, 0, ran.stderr)
    return ran.stdout
  }
  try {
    await withWorld(async (connect) => {
      const client = connect({ endpoints, timeoutMs: 60_000 })
      const reaches = async (servers: number): Promise<void> => {
        const count = async (): Promise<number> => (await despiteElections(async () => client.scaling.status())).members
        // Each change of the number gets the full time limit.
        for (let last = await count(); last !== servers; last = await count()) {
          const before = last
          await untilTrue(`the cluster has ${servers} servers`, async () => (await count()) !== before)
        }
        await untilTrue('the hook has followed', () => readClusterFile(directory)?.servers === servers)
      }
      const restart = async (): Promise<void> => {
        await stop()
        cluster = await startCluster(flags)
      }
      await use({ client, directory, port, run, reaches, restart })
    })
  } finally {
    await stop()
    await temporary.remove()
  }
}

const holders = async ({ spaces }: Client): Promise<ReadonlySet<string>> =>
  new Set(
    (await despiteElections(async () => spaces.list())).flatMap(({ replicas }) =>
      replicas.flatMap(({ name, state }) => (state ? [] : [name])),
    ),
  )

test('the cluster follows --min from 3 to 8 and back under writes, and a removed server joins again', async () => {
  await withAutoscaling(async ({ client, directory, run, reaches, restart }) => {
    await client.spaces.createSharded('users', { splits: ['1/', '2/', '3/', '4/', '5/', '6/', '7/'] })
    const users = client.space('users', { kind: 'sharded' }).with({ codec: codecs.text })
    const state = { written: 0, isWriting: true }
    const writing = (async (): Promise<void> => {
      for (; state.isWriting; await sleep(50)) {
        const key = `${state.written % 8}/${state.written++}`
        await despiteElections(async () => users.put(key, 'value'))
      }
    })()
    try {
      assert.match(await run('scale', 'set', '--min', '8', '--shrink-after', '1s'), /Policy: 8 to 8 servers/)
      await reaches(8)
      await untilTrue('every server has a replica', async () => (await holders(client)).size === 8)
      await run('scale', 'set', '--min', '3')
      await reaches(3)
      await run('scale', 'set', '--min', '4')
      await reaches(4)
      await untilTrue('S4 has a replica again', async () => (await holders(client)).has('S4'))
    } finally {
      state.isWriting = false
      await writing
    }
    assert.deepEqual(
      readdirSync(join(directory, 'S4')).filter((name) => name.startsWith('removed-')),
      [],
    )
    assert.ok(existsSync(join(directory, 'S8', 'identity.json')), 'a stopped server keeps its disk')
    await restart()
    // On a busy machine, a line about its cores stands between the two.
    assert.match(await run('scale'), /has 4 servers and needs no more\.\n[^]*Policy: 4 to 8 servers/)
    assert.equal((await users.scan().all()).length, state.written)
  })
})

test('the policy is set even if the cluster has no leader at first', async () => {
  await withAutoscaling(async ({ client, directory, run }) => {
    for (const name of ['S2', 'S3']) await run('kill', name)
    const cluster = { ...readClusterFile(directory), found: true }
    const setUp = setUpPolicy({ directory, cluster, max: 5, signal: new AbortController().signal } as Autoscaling)
    for (let i = 0; i < 2; i++) await assert.rejects(client.scaling.status())
    assert.equal((await skein(['restart', 'S2', '--data', directory])).code, 0)
    await setUp
    assert.equal((await client.scaling.status()).policy?.max, 5)
  })
})

test('an empty server takes the slot of an absent member, and one beyond the number is refused', async () => {
  await withAutoscaling(async ({ client, directory, port, run, reaches }) => {
    await run('scale', 'set', '--min', '4')
    await reaches(4)
    const idsOf = async (): Promise<bigint[]> =>
      (await client.memberList()).members
        .filter(({ name, unstarted }) => name === 'S4' && !unstarted)
        .map(({ id }) => id)
    await untilTrue('S4 has started', async () => (await idsOf()).length === 1)
    const [lost] = await idsOf()
    await run('kill', 'S4')
    rmSync(join(directory, 'S4'), { recursive: true })
    assert.equal((await skein(['restart', 'S4', '--data', directory])).code, 0)
    await untilTrue(
      'only the new S4 is a member',
      async () => (await idsOf()).join() !== '' && !(await idsOf()).includes(lost ?? 0n),
    )

    const key = ['--cluster-key-file', join(directory, 'cluster-key'), '--data', join(directory, '..', 'S5')]
    const refused = await skein([
      'server',
      '--name',
      'S5',
      '--listen',
      `127.0.0.1:${port + 4}`,
      '--join',
      `127.0.0.1:${port}`,
      ...key,
    ])
    assert.match(refused.stderr, /wants the servers S1 to S4, and S5 is not among them[^]*skein scale set --min/)
  })
})

test('a founder that was removed joins again when its slot returns', async () => {
  await withAutoscaling(async ({ directory, run, reaches, restart }) => {
    await run('member', 'voters', '3')
    await run('scale', 'set', '--min', '3', '--shrink-after', '1s')
    await reaches(3)
    await run('scale', 'set', '--min', '4')
    await reaches(4)
    assert.equal(readClusterFile(directory)?.founders, 3)
    await restart()
    assert.match(await run('scale', 'show'), /has 4 servers/)
  }, 4)
})

test('a hook gets the number, and may only add servers without a leader', async () => {
  await withAutoscaling(async ({ directory, port, run }) => {
    const [script, calls] = [join(directory, '..', 'hook; one'), join(directory, '..', 'calls')]
    const line = '$SKEIN_SERVERS $SKEIN_SLOT_PREFIX$SKEIN_FIRST_SLOT [$SKEIN_GROW_ONLY]'
    writeFileSync(script, `#!/bin/sh\necho "${line}" >> "$(dirname "$0")/calls"\n`, { mode: 0o755 })
    const hook = startSkein(['scale', 'run', script, '--data', directory])
    const called = async (text: string): Promise<void> =>
      untilTrue(`the hook gets ${text}`, () => existsSync(calls) && readFileSync(calls, 'utf8').includes(`${text}\n`))
    try {
      await called('3 S1 []')
      const page = (await (await fetch(`http://127.0.0.1:${port}/scale`)).json()) as { wanted: number }
      assert.equal(page.wanted, 3)
      assert.match(await (await fetch(`http://127.0.0.1:${port}/metrics`)).text(), /^skein_servers_wanted 3$/m)
      const refused = await skein(['scale', 'set', '--min', '9', '--data', directory])
      assert.deepEqual([refused.code, /--min 9 is above the policy’s --max 8/.test(refused.stderr)], [3, true])
      await run('kill', 'S1', 'S2')
      await called('3 S1 [1]')
    } finally {
      hook.child.kill('SIGTERM')
      await hook.ended()
    }
  })
})
