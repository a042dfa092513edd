/** The directory of one end of a link, and the arguments that all of `skein site` share. */
import { mkdirSync } from 'node:fs'
import type { Result } from '../../platform/base/index.ts'
import type { DirectoryLock, World } from '../../platform/world/index.ts'
import { unwritable } from '../../ops/node/index.ts'
import { refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'

export function required(parsed: Parsed, name: string, value: string): string {
  const text = parsed.text(name) ?? ''
  return text === '' ? usage(`skein site ${parsed.positionals[0]} needs --${name} ${value}`) : text
}

/** Returns the arguments after the subcommand, which must be exactly those named. */
export function argumentsOf({ positionals }: Parsed, ...names: readonly string[]): readonly string[] {
  const [subcommand, ...words] = positionals
  if (words.length !== names.length) usage(`skein site ${subcommand} takes ${names.join(' ') || 'no arguments'}`)
  return words
}

/** Runs `use` with the directory locked: two agents would hand out the same ticks and delete each other's bundles. */
export async function withLock<T>({ disk }: World, directory: string, use: () => Promise<T>): Promise<T> {
  try {
    // The spool is not encrypted.
    mkdirSync(directory, { recursive: true, mode: 0o700 })
  } catch (error) {
    unwritable(directory, error)
  }
  const locked = await new Promise<Result<DirectoryLock>>((done) => disk.lock(directory, done))
  if (!locked.ok) {
    const { code, message } = locked.error
    refuse(code, message, code === 'data-in-use' ? 'Stop that process, or choose another --dir.' : undefined)
  }
  try {
    return await use()
  } finally {
    locked.value.release()
  }
}
