/** Test helpers: real servers with continuous backup, run as `skein server`. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { codecs, Skein, type Client, type ShardedSpace } from '../../../index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue } from '../../cli.testkit.ts'

type Ran = Awaited<ReturnType<typeof skein>>
export type Server = {
  readonly address: string
  readonly client: Client
  stop(signal?: NodeJS.Signals): Promise<unknown>
}
export type Lab = {
  readonly path: (name: string) => string
  /** Runs a command, and asserts its exit code. */
  readonly run: (words: readonly string[], code?: number) => Promise<Ran>
  /** Resolves once the server has a leader. Without `--cluster` in `flags`, it is the single server S1. */
  readonly serve: (directory: string, flags?: readonly string[], address?: string) => Promise<Server>
}

export function labOf(t: TestContext, env: Readonly<Record<string, string>> = {}): Lab {
  const root = temporaryDirectory()
  const servers: Server[] = []
  t.after(async () => {
    await Promise.all(servers.map(async (server) => server.stop('SIGKILL')))
    await root.remove()
  })
  const path = (name: string): string => join(root.path, name)
  return {
    path,
    async run(words, code = 0) {
      const ran = await skein(words, { env })
      assert.equal(ran.code, code, ran.stdout + ran.stderr)
      return ran
    },
    async serve(directory, flags = [], given) {
      const address = given ?? `127.0.0.1:${await freePortRange(1)}`
      const single = flags.includes('--name') ? [] : ['--name', 'S1', '--cluster', `S1=${address}`]
      const process = startSkein(['server', '--data', path(directory), ...single, ...flags], { env })
      const client = Skein.connect({ endpoints: [address] })
      const stop: Server['stop'] = async (signal = 'SIGTERM') => {
        client.close()
        process.child.kill(signal)
        return process.ended()
      }
      servers.push({ address, client, stop })
      const isReady = async (): Promise<boolean> => {
        if (process.child.exitCode !== null) assert.fail(`the server has ended: ${process.stderr()}`)
        return fetch(`http://${address}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        )
      }
      await untilTrue(`the server on ${directory} is ready`, isReady)
      return { address, client, stop }
    },
  }
}

/** A time that follows the cut with all earlier writes, and precedes every later cut. */
export async function markMoment(client: Client): Promise<string> {
  await client.maintenance.archived()
  const moment = new Date(Date.now() + 1)
  while (Date.now() <= moment.getTime()) await sleep(1)
  return moment.toISOString()
}

export const valueOf = async (keys: Client | ShardedSpace, key: string): Promise<unknown> =>
  (await (keys as Client).with({ codec: codecs.text }).get(key))?.value
