/** Binds a backup target to one cluster, because another cluster's prune would delete this one's backups. */
import { failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { BackupContext } from './context.ts'
import { listSnapshots } from './manifest.ts'

export const OWNER_FILE = 'cluster'

export async function claimTarget({ target }: Pick<BackupContext, 'target'>, cluster: string): Promise<void> {
  const own = utf8(`${cluster}\n`)
  if (await target.put(OWNER_FILE, own, 'new')) return
  const found = text((await target.get(OWNER_FILE)) ?? own).trim()
  if (found === cluster) return
  // The file with the cluster id is empty if a crash interrupted its creation: write it again.
  if (found === '') return void (await target.put(OWNER_FILE, own))
  const hint = 'Give each cluster a directory or a prefix of its own.'
  throw new SkeinError({
    ...failure('wrong-cluster', `these are backups of the cluster ${found}, and not of ${cluster}`),
    hint,
  })
}

/** Rejects if the backup target has neither a cluster id file nor a snapshot, so that Skein has never written to it. */
export async function requireTarget(context: BackupContext): Promise<void> {
  if ((await context.target.get(OWNER_FILE)) !== undefined || (await listSnapshots(context)).length > 0) return
  throw new SkeinError({
    ...failure('not-found', 'there are no backups of this kind'),
    hint: 'skein backup TARGET --all-spaces --files creates them.',
  })
}
