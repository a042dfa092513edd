/** The option `--encryption-key-file` of `skein backup` and `skein restore`. */
import type { FileCipher } from '../../ops/node/targets/index.ts'
import { readOptionBytes } from '../option-files.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'

export const ENCRYPTION_OPTION: OptionSpecs = {
  'encryption-key-file': option('FILE', 'key of an encrypted backup, as written by skein keygen (default: none)'),
}

export async function cipherOf(parsed: Parsed): Promise<FileCipher | undefined> {
  const path = parsed.text('encryption-key-file')
  if (path === undefined) return undefined
  const { createCipher, parseKeyFile } = await import('../../ops/node/targets/index.ts')
  return createCipher(parseKeyFile(path, readOptionBytes(path, '--encryption-key-file')))
}
