/** The audit log: a notary signs every change of a space, although it is killed in each window, and after the restore. */
import { join } from 'node:path'
import { type Client, codecs } from '../../../../src/client/index.ts'
import { CLI } from '../../../../src/lab/real/command-lines.ts'
import { APPLICATION_USER, enableAuth } from '../../../../src/lab/scenarios/mixed/users.ts'
import { type Change, type Notary, openNotary } from '../../../../src/ops/proof/index.ts'
import { refuse, SkeinError } from '../../../../src/platform/base/index.ts'
import { retry } from '../cluster.ts'
import { createDaemon } from '../daemon.ts'
import type { Feature } from '../feature.ts'
import { clearScopes, dump } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

const SPACE = 'audit'
const ADDRESS = '127.0.0.1:7790'
const KEYS = 10
/** The operations of a window between which the notary is down. */
const [KILL_AT, RESTART_AT] = [3, 10]

/** What an auditor remembers. */
export type Auditor = { readonly notary: Notary; checkpoint?: string }

/** Resolves with the notary's denial or bad proof, if any. Rejects if it has not answered, or lags. */
async function denialOf(call: Promise<unknown>): Promise<string | undefined> {
  try {
    await call
    return undefined
  } catch (error) {
    if (error instanceof SkeinError && ['not-found', 'proof-invalid'].includes(error.code)) return error.message
    throw error
  }
}

/** Each change has a proof, a forged one has none, and the tree extends the last checkpoint. */
export async function checkSigned(auditor: Auditor, changes: readonly Change[]): Promise<readonly string[]> {
  const { notary } = auditor
  const problems: string[] = []
  for (const change of changes) {
    const denial = await denialOf(notary.prove(change))
    if (denial !== undefined) problems.push(`unsigned: revision ${change.revision}: ${denial}`)
  }
  const last = changes.at(-1)
  if (last !== undefined && (await denialOf(notary.prove({ ...last, value: 'forged' }))) === undefined)
    problems.push(`forged: revision ${last.revision} has a proof for another value`)
  const fork = await denialOf(notary.checkpoint(auditor.checkpoint).then((next) => (auditor.checkpoint = next)))
  return fork === undefined ? problems : [...problems, `forked: ${fork}`]
}

async function write(client: Client, key: string, value: string): Promise<Change> {
  const { revision } = await client.space(SPACE).with({ codec: codecs.text }).put(key, value)
  return { key, value, revision }
}

async function fetchKey(): Promise<string> {
  const response = await fetch(`http://${ADDRESS}/key`).catch(() => undefined)
  return response?.ok === true ? (await response.text()).trim() : refuse('unreachable', 'the notary does not start')
}

export const NOTARY: Feature = {
  cases: ['proofs verified', 'notaries killed'],
  async start(soak) {
    const { cluster, root } = soak
    await retry(async () => root.spaces.create(SPACE, { ifNotExists: true }))
    await retry(async () => enableAuth(root.space(SPACE)))
    const flags = ['--dir', join(cluster.directory, 'notary'), '--space', SPACE]
    const args = ['notary', 'run', '--name', 'soak', '--listen', ADDRESS, ...flags, ...cluster.rootFlags]
    const daemon = createDaemon(soak, 'the notary', [process.execPath, CLI, ...args])
    daemon.ensureRunning()
    const auditor: Auditor = { notary: openNotary({ url: `http://${ADDRESS}`, key: await retry(fetchKey) }) }
    // It stays provable after its deletion and compaction.
    const first = await retry(async () => write(root, 'first', 'change'))
    await retry(async () => root.space(SPACE).deleteRange({ key: 'first' }))
    const check = async (changes: readonly Change[]): Promise<readonly string[]> => {
      daemon.ensureRunning()
      const problems = await checkSigned(auditor, [first, ...changes])
      if (problems.length === 0) soak.reached('proofs verified', changes.length)
      return problems
    }
    const workload: SoakWorkload = {
      name: 'notary',
      clients: 1,
      pauseMs: 1_500,
      open(context) {
        const changes: Change[] = []
        return {
          async act({ client, id, number, integer }) {
            if (number >= RESTART_AT) daemon.ensureRunning()
            changes.push(await write(client, `${context.scope}${integer(0, KEYS)}`, id))
            if (number !== KILL_AT) return
            await daemon.kill()
            soak.reached('notaries killed')
          },
          check: async () => check(changes),
          history: () => dump(changes),
          clear: async () => clearScopes({ ...context, client: context.client.space(SPACE) }),
        }
      },
    }
    return {
      workloads: [workload],
      async afterLoad() {
        await cluster.skein('notary', 'audit', ...flags).catch((error: Error) => soak.fail(error.message))
        await daemon.kill()
      },
      async afterRestore(restored) {
        await using client = restored.connect(APPLICATION_USER)
        const change = await retry(async () => write(client, 'restored', 'change'))
        for (const problem of await retry(async () => check([change])))
          soak.fail(`notary, after the restore: ${problem}`)
        await daemon.kill()
      },
    }
  },
}
