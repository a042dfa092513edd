/** `skein restore --all-spaces` or `--space` while the cluster waits for what its rescue backup lacked. */
import { previewMissing, restoreMissing, type Filling, type Restore } from '../../ops/restore/index.ts'
import { describeMissingPart, type MissingPart } from '../../protocol/wire/index.ts'
import { EXIT } from '../exit.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { printObjects } from './restore-objects.ts'
import { printPlan } from './restore-plan.ts'

export async function fillMissing(
  output: Output,
  restore: Restore,
  filling: Filling,
  isDryRun: boolean,
): Promise<number> {
  if (!output.json) output.print('The cluster has a rescue backup, so it gets only the parts that this lacked.')
  if (isDryRun) return printPlan(restore, await previewMissing(restore, filling))
  const { missing, objects } = await restoreMissing(restore, filling)
  const code = objects === undefined ? EXIT.ok : printObjects(output, objects)
  if (missing.length > 0) return printMissing(output, restore, missing)
  if (output.json) output.object({ event: 'restored', failed: [] })
  else output.print('The restore of the cluster is complete.')
  return code
}

export function printMissing(output: Output, { commandLine }: Restore, parts: readonly MissingPart[]): number {
  const missing = parts.map(describeMissingPart)
  if (output.json) {
    output.object({ event: 'waiting', missing })
    return EXIT.refused
  }
  output.print('The restore of the cluster is unfinished, and awaitRestore keeps waiting. These are missing:')
  for (const part of missing) output.print(`  ${inOneLine(part)}`)
  output.print(`Restore them from an older backup: ${commandLine('restore BACKUP --all-spaces')}`)
  output.print(`Or continue without them: ${commandLine('restore --whole-cluster --abandon')}`)
  return EXIT.refused
}
