/**
 * Continuous backup: every member's archive catches up through faults and replaced disks, and after all servers are
 * killed the archives restore every write from before `archived()` (ARCHIVE-2, ARCHIVE-22).
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../../../../src/lab/scenarios/mixed/users.ts'
import { ARCHIVE_KEY, archiveOf, retry } from '../cluster.ts'
import { readEverything, restoreInto } from '../data.ts'
import type { Feature } from '../feature.ts'
import { ALL_EMBEDDED } from '../layout.ts'
import { clearScopes } from '../strong-workloads.ts'
import type { SoakWorkload } from '../windows.ts'

const NAME = 'archive'

const CATCHING_UP: SoakWorkload = {
  name: NAME,
  clients: 1,
  pauseMs: 2_000,
  needsUpgrade: true,
  open: (context) => ({
    act: async ({ client, id }) => void (await client.put(context.scope + id, id)),
    // It is repeated until the limit of liveness, and then fails the window.
    async check() {
      await context.soak.root.maintenance.archived()
      context.soak.reached('archives caught up')
      return []
    },
    history: () => '',
    clear: async () => clearScopes(context),
  }),
}

/** The members' archives have no common instant, and the restore of a sharded space without one exits with 1. */
function warnsOnlyOfTear({ message }: Error): boolean {
  const warnings = message.split('\n').filter((line) => line.startsWith('warning:'))
  const isOfTear = (line: string): boolean => line.endsWith('its shards were read without a quorum')
  return message.startsWith('skein restore exited with 1:') && warnings.length > 0 && warnings.every(isOfTear)
}

export const CONTINUOUS_BACKUP: Feature = {
  layout: ALL_EMBEDDED,
  needsArchive: true,
  cases: ['archives caught up', 'archives restored'],
  start(soak) {
    const { cluster, signer } = soak
    const keyFile = join(cluster.directory, 'backup-key')
    writeFileSync(keyFile, ARCHIVE_KEY, { mode: 0o600 })
    const args = [archiveOf(cluster.directory), '--encryption-key-file', keyFile]
    let expected: ReadonlyMap<string, string> | undefined
    return {
      workloads: [CATCHING_UP],
      async beforeLoss() {
        const root = cluster.connect(ROOT)
        try {
          const contents = await retry(async () => readEverything(cluster, signer))
          // The servers are killed within the archive's interval, so only `archived()` saves this write.
          await retry(async () => root.put(`${NAME}.last`, 'written'))
          await retry(async () => root.maintenance.archived())
          expected = new Map(contents).set(`${NAME}.last in default`, 'written')
        } finally {
          root.close()
        }
      },
      async withEmptyCluster(empty) {
        if (expected === undefined) return
        await cluster.skein('backup', 'verify', ...args)
        await restoreInto(soak, empty, { title: 'the archive', args, expected, allows: warnsOnlyOfTear })
        soak.reached('archives restored')
      },
    }
  },
}
