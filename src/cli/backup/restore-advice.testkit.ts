/** Runs the commands that `skein restore` prints, through a shell and as printed. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { skein, temporaryDirectory, type RunOptions } from '../cli.testkit.ts'

export async function run(args: readonly string[], options?: RunOptions): Promise<string> {
  const { code, stdout, stderr } = await skein(args, options)
  assert.equal(code, 0, `${args.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

/** The arguments that a shell makes of the command after this label. */
export function advised(printed: string, label: string): readonly string[] {
  const line = new RegExp(`${label}: skein (.*)`).exec(printed)?.[1]
  assert.ok(line !== undefined, printed)
  return execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' })
    .trimEnd()
    .split('\n')
}

/** Paths that need quoting. The new data directory looks like a new volume. */
export function pathsOf(t: TestContext): { readonly saved: string; readonly data: string; readonly root: string } {
  const directory = temporaryDirectory()
  t.after(async () => directory.remove())
  const data = join(directory.path, 'new disk')
  mkdirSync(join(data, 'lost+found'), { recursive: true })
  return { saved: join(directory.path, "ann's backup"), data, root: directory.path }
}
