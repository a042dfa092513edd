/** Test helpers: real clusters that are linked as sites. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { AvailableSpace } from '../../client/index.ts'
import { Skein } from '../../client.ts'
import { freePortRange, runHere, startCluster, temporaryDirectory, type CommandResult } from '../cli.testkit.ts'

export type Site = {
  readonly name: string
  readonly data: string
  readonly addresses: readonly string[]
  /** The agent's directory. */
  readonly link: string
  readonly at: readonly string[]
  readonly crew: AvailableSpace
}

export async function succeed(...words: readonly string[]): Promise<CommandResult> {
  const ran = await runHere(words)
  assert.equal(ran.code, 0, `skein ${words.join(' ')}\n${ran.stdout}${ran.stderr}`)
  return ran
}

export function scratch(t: TestContext): string {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  return directory.path
}

/** Starts a cluster with the available space `crew`. */
export async function startSite(t: TestContext, root: string, name: string, servers = 1): Promise<Site> {
  const port = await freePortRange(servers)
  const data = join(root, name, 'data')
  const { ready } = await startCluster(['--servers', String(servers), '--port', String(port), '--data', data])
  const addresses = ready.servers.map(({ address }) => address)
  const at = ['--endpoints', addresses.join()]
  await succeed('space', 'create', 'crew', '--available', ...at)
  const client = Skein.connect({ endpoints: addresses })
  t.after(() => client.close())
  return {
    name,
    data,
    addresses,
    at,
    link: join(root, name, 'link'),
    crew: client.space('crew', { kind: 'available' }),
  }
}

/** Links the sites, and returns the key file and an empty directory for the carrier. */
export async function linkSites(root: string, earth: Site, mars: Site): Promise<{ key: string; via: string }> {
  const [key, via] = [join(root, 'mars.key'), join(root, 'carrier')]
  mkdirSync(via)
  const own = ['--as', earth.name, '--space', 'crew', '--dir', earth.link]
  await succeed('site', 'invite', mars.name, ...own, '--out', key, ...earth.at)
  await succeed('site', 'join', key, '--as', mars.name, '--dir', mars.link, ...mars.at)
  return { key, via }
}

export const syncWords = ({ link, at }: Site, via: string, ...extra: readonly string[]): readonly string[] => [
  'site',
  'sync',
  '--dir',
  link,
  '--via',
  via,
  ...at,
  ...extra,
]
