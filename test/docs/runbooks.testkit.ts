/** Reads the commands of a runbook from the manual, and runs them against a cluster with TLS and users. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { ROOT } from '../../src/cli/backup/backup-files.testkit.ts'
import { skein, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein, type Client, type ServerOptions } from '../../src/index.ts'
import { repository } from '../architecture/sources.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { allListed, startCluster, type TestCluster } from '../support/cluster.testkit.ts'

export type Words = readonly string[]

function sectionOf(page: string, heading: string): string {
  const text = readFileSync(join(repository(), `docs/operations/${page}.md`), 'utf8')
  return text.split(/^#+ /m).find((one) => one.startsWith(`${heading}\n`)) ?? assert.fail(heading)
}

/** The arguments of each `skein` command in the shell blocks of a section of a page under `docs/operations`. */
export function commandsOf(page: string, heading: string): readonly Words[] {
  return [...sectionOf(page, heading).matchAll(/^ *skein ([^#\n]+)/gm)].map(([, line = '']) => line.trim().split(/ +/))
}

/** Checks that a `SecuredCluster`'s commands have printed the output that a section shows. An ellipsis is any text. */
export function assertShown(page: string, heading: string, printed: string): void {
  const blocks = [...sectionOf(page, heading).matchAll(/```text\n([^]*?)```/g)].map(([, block = '']) => block)
  assert.ok(blocks.length > 0, `${heading} shows no output`)
  for (const fragment of blocks.join('').replaceAll('/mnt/backup', 'backup').split(/[\n…]/))
    assert.ok(printed.includes(fragment.trim()), `${JSON.stringify(fragment)} is not in\n${printed}`)
}

export type SecuredCluster = TestCluster & {
  /** Logs in as root. */
  readonly client: Client
  readonly anonymous: Client
  /** Runs a command as root, checks its exit code, and resolves with all that it has printed. */
  readonly run: (words: Words | undefined, exitCode?: number, endpoints?: readonly string[]) => Promise<string>
  readonly stop: (name: string) => Promise<void>
}

/** Returns a function that starts clusters with one CA, whose commands share a working directory. */
export function securedClusters(
  t: TestContext,
): (count: number, options?: Partial<ServerOptions>) => Promise<SecuredCluster> {
  const testCa = createTestCa(t)
  const files = { ...testCa.issue('server'), ca: testCa.ca }
  const tls = { ca: readFileSync(testCa.ca) }
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  return async (count, options) => {
    const cluster = await startCluster(count, { tls: { files }, bcryptCost: 4, ...options })
    const client = Skein.connect({ endpoints: cluster.endpoints, tls, auth: ROOT, timeoutMs: 60_000 })
    const anonymous = Skein.connect({ endpoints: cluster.endpoints, tls, timeoutMs: 60_000 })
    t.after(async () => {
      client.close()
      anonymous.close()
      await cluster.close()
    })
    await allListed(cluster.endpoints, { tls })
    return {
      ...cluster,
      client,
      anonymous,
      async run(words = assert.fail('the runbook lacks a step'), exitCode = 0, endpoints = cluster.endpoints) {
        const user = `${ROOT.username}:${ROOT.password}`
        const env = { SKEIN_ENDPOINTS: endpoints.join(), SKEIN_TLS_CA: testCa.ca, SKEIN_USER: user }
        const args = words.map((word) => (word === '/mnt/backup' ? 'backup' : word))
        const { code, stdout, stderr } = await skein(args, { env, cwd: directory.path })
        assert.equal(code, exitCode, `skein ${words.join(' ')}: ${stdout}${stderr}`)
        return stdout + stderr
      },
      stop: (name) => new Promise((resolve) => cluster.servers.find((one) => one.name === name)?.running.stop(resolve)),
    }
  }
}

export async function enableUsers({ users }: Client): Promise<void> {
  await users.add(ROOT.username, ROOT.password)
  await users.grant('root', 'root')
  await users.enable()
}
