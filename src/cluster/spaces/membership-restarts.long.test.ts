/**
 * Removing, draining or replacing a server, or resizing a space, loses no data in clusters of one to three servers,
 * even with a restart midway.
 */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const PATIENCE_MS = 120_000
const DOWN_MS = 700

type Given = {
  readonly it: ClusterTest
  readonly client: Client
  /** The command's target server, and its id. */
  readonly server: SimServer
  readonly id: bigint
  /** Restarts another server while the command is carried out. */
  readonly restart: () => Promise<void>
}

/** Retries until the result `isRight`, because calls may fail during a restart. */
async function until<T>({ it }: Pick<Given, 'it'>, ask: () => Promise<T>, isRight: (answer: T) => boolean): Promise<T> {
  const endMs = it.simulation.nowMs + PATIENCE_MS
  for (;;) {
    const answer = await ask().catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error
      return error
    })
    if (!(answer instanceof SkeinError) && isRight(answer)) return answer
    assert.ok(it.simulation.nowMs < endMs, String(answer))
    await it.simulation.sleep(100)
  }
}

const copiesIn = async (client: Client): Promise<readonly bigint[]> =>
  (await client.spaces.list()).find(({ name }) => name === 'orders')?.replicas.map(({ memberId }) => memberId) ?? []

const isMember = async (client: Client, id: bigint): Promise<boolean> =>
  (await client.memberList()).members.some((member) => member.id === id)

const COMMANDS: Readonly<Record<string, (given: Given, servers: number) => Promise<void>>> = {
  async remove({ it, client, server, id, restart }, servers) {
    if (servers === 1) {
      await assert.rejects(client.memberRemove(id), { code: 'not-enough-started' })
      return restart()
    }
    it.lose(server)
    const removal = client.memberRemove(id).catch(() => undefined)
    await restart()
    await removal
    // A retried removal completes once the server is no longer a member.
    await until(
      { it },
      async () => client.memberRemove(id).catch(ignoreMissing),
      () => true,
    )
    assert.equal(await isMember(client, id), false)
    await it.until('the server stops', () => server.removed)
    return undefined
  },
  async drain({ it, client, id, restart }, servers) {
    await client.spaces.drain(id)
    await restart()
    // The last replica is never removed.
    const gone = async (): Promise<boolean> => !(await copiesIn(client)).includes(id)
    if (servers > 1) await until({ it }, gone, (isGone) => isGone)
    else await until({ it }, gone, (isGone) => !isGone)
    const { members } = await until(
      { it },
      async () => client.memberList(),
      () => true,
    )
    assert.deepEqual([members.length, members.some(({ isLearner }) => isLearner)], [servers, false])
  },
  async replace({ it, client, server, id, restart }, servers) {
    it.lose(server)
    await client.memberAdd({ peerUrls: ['http://NEW:2379'], replaces: id })
    const next = it.cluster.join('NEW')
    await restart()
    await it.until('the server leaves', () => server.removed, PATIENCE_MS)
    const { members } = await until(
      { it },
      async () => client.memberList(),
      () => true,
    )
    assert.equal(members.length, servers)
    assert.ok(members.some((member) => member.id === next.running?.memberId && !member.isLearner))
  },
  async resize({ it, client, restart }, servers) {
    await client.spaces.resize('orders', 3)
    await restart()
    await until(
      { it },
      async () => copiesIn(client),
      (copies) => copies.length === servers,
    )
    await until(
      { it },
      async () => client.spaces.resize('orders', 1),
      () => true,
    )
    await restart()
    await until(
      { it },
      async () => copiesIn(client),
      (copies) => copies.length === 1,
    )
  },
}

function ignoreMissing(error: unknown): void {
  if (!(error instanceof SkeinError && error.code === 'member-not-found')) throw error
}

for (const servers of [1, 2, 3])
  for (const [name, command] of Object.entries(COMMANDS))
    clusterTest(
      `${name} with ${servers} ${servers === 1 ? 'server' : 'servers'}, one of which restarts`,
      { servers },
      async (it) => {
        const leader = await it.leader()
        const client = connectClient(it.simulation.process('operator').world, {
          endpoints: [...it.cluster.servers.map(({ address }) => address), 'NEW:2379'],
          timeoutMs: 10_000,
        })
        await client.spaces.create('orders', { replicas: Math.min(2, servers) })
        await client.space('orders').put('a', '1')
        const server = it.cluster.servers.find((one) => one !== leader) ?? leader
        const id = server.running?.memberId
        assert.ok(id !== undefined)
        const restart = async (): Promise<void> => {
          await it.simulation.sleep(200)
          const other = it.cluster.servers.find((one) => one !== server && one.running !== undefined) ?? server
          other.crash()
          await it.simulation.sleep(DOWN_MS)
          other.start()
        }
        await command({ it, client, server, id, restart }, servers)
        const found = await until(
          { it },
          async () => client.space('orders').get('a'),
          () => true,
        )
        assert.equal(text(found?.value ?? new Uint8Array()), '1')
      },
    )
