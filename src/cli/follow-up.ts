/** Builds the commands that Skein suggests as a next step, so that they reach the same cluster and space. */
import { quote } from '../platform/base/index.ts'
import { commandName } from './command-name.ts'
import type { Parsed } from './options.ts'

const CONNECTION = ['endpoints', 'data', 'space', 'tls-ca', 'tls-cert', 'tls-key', 'user', 'key-file'] as const

type Overrides = Partial<Record<(typeof CONNECTION)[number], string>>

/**
 * Builds a suggested command line: `words`, shell-quoted, plus the current command's connection options without
 * password.
 */
export function followUp(parsed: Parsed, words: readonly string[], overrides: Overrides = {}): string {
  return [commandName(), ...[...words, ...optionWords(parsed, CONNECTION, overrides)].map(quote)].join(' ')
}

/**
 * Returns the current command's connection options, except `--space`, with a leading space, to append to a suggestion.
 */
export function clusterOptions(parsed: Parsed): string {
  const names = CONNECTION.filter((name) => name !== 'space')
  return optionWords(parsed, names, {})
    .map((word) => ` ${quote(word)}`)
    .join('')
}

function optionWords(parsed: Parsed, names: readonly (keyof Overrides)[], overrides: Overrides): readonly string[] {
  return names.flatMap((name) => {
    const value = overrides[name] ?? parsed.text(name)
    if (value === undefined) return []
    const displayed = name === 'user' ? value.replace(/:.*/s, '') : value
    return displayed.startsWith('--') ? [`--${name}=${displayed}`] : [`--${name}`, displayed]
  })
}
