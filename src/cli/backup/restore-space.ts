/** `skein restore FILE --space NAME` and `--all-spaces`: restores spaces into a running cluster. */
import {
  awaitedSpaces,
  previewAllSpaces,
  previewOneSpace,
  readAwaitedParts,
  restoreAllSpaces,
  restoreOneSpace,
} from '../../ops/restore/index.ts'
import { withClient } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { fillMissing } from './restore-missing.ts'
import { printNoObjects, printObjects } from './restore-objects.ts'
import { printPlan } from './restore-plan.ts'
import { lacksObjects, restoreOptions, withRestore, type RestoreSource } from './restore-source.ts'

export async function restoreSpaces(parsed: Parsed, output: Output, source: RestoreSource): Promise<number> {
  const misplaced = ['up-data', 'name', 'cluster', 'cluster-token', 'servers', 'port'].find(
    (name) => parsed.text(name) !== undefined,
  )
  if (misplaced !== undefined)
    usage(`--${misplaced} is for a new cluster, and cannot be used with --space or --all-spaces`)
  const only = parsed.text('space')
  if (parsed.flag('all-spaces') && only !== undefined) usage('give either --space or --all-spaces, not both')
  const isDryRun = parsed.flag('dry-run')
  const names = only === undefined ? source.saved.others((line) => output.progress(inOneLine(line))) : [only]
  let isExact = source.snapshot?.isPartial !== true
  const options = { ...restoreOptions(parsed), output, onInexact: (): void => void (isExact = false) }
  const exitCode = await withClient(parsed, async (client, session) =>
    withRestore({ ...options, client }, session, source, async (restore) => {
      const all = { names, replaces: parsed.flag('force') }
      const awaited = await readAwaitedParts(client)
      const filling = awaited && { ...all, awaited, isAll: only === undefined }
      if (filling !== undefined && (filling.isAll || awaitedSpaces(filling).length > 0))
        return fillMissing(output, restore, filling, isDryRun)
      if (only !== undefined) {
        if (isDryRun) return printPlan(restore, await previewOneSpace(restore, only))
        await restoreOneSpace(restore, only)
        return EXIT.ok
      }
      if (isDryRun) return printPlan(restore, await previewAllSpaces(restore, all), lacksObjects(source))
      const { isDamaged, objects } = await restoreAllSpaces(restore, all)
      let code: number = EXIT.ok
      if (objects !== undefined) code = printObjects(output, objects, restore.objects?.saved)
      else if (lacksObjects(source)) code = printNoObjects(output)
      return isDamaged ? EXIT.refused : code
    }),
  )
  return isExact ? exitCode : EXIT.refused
}
