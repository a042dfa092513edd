/** Writes a directory with a backup file for each space, as `backup create --all-spaces` did before 0.12.0. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { createReadStream, mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { runHere } from '../cli.testkit.ts'
import { parseOptions } from '../options.ts'
import { cipherOf, ENCRYPTION_OPTION } from './encryption-key.ts'

export async function saveSpaceFiles(
  directory: string,
  spaces: readonly string[],
  at: readonly string[],
  keyOption: readonly string[] = [],
): Promise<void> {
  const cipher = await cipherOf(parseOptions('backup', keyOption, ENCRYPTION_OPTION))
  const backup = randomUUID()
  mkdirSync(directory, { recursive: true })
  const manifest = { spaces, ...(cipher && { encryption: { key: cipher.keyId, backup } }) }
  writeFileSync(join(directory, '.skein-spaces.json'), JSON.stringify(manifest))
  for (const name of spaces) {
    const file = join(directory, `${name}.skein`)
    const { code, stderr } = await runHere(['backup', 'create', file, '--space', name, '--force', ...at])
    assert.equal(code, 0, stderr)
    if (cipher === undefined) continue
    const label = JSON.stringify([name, spaces.toSorted(), backup])
    await writeFile(`${file}.new`, cipher.encrypt(createReadStream(file), label))
    renameSync(`${file}.new`, file)
  }
}
