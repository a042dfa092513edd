/** Builds the commands that Skein suggests as a next step, so that they reach the same cluster and space. */
import { quote } from '../platform/base/index.ts'
import { commandName } from './command-name.ts'
import type { Parsed } from './options.ts'

const CONNECTION = ['endpoints', 'data', 'space', 'tls-ca', 'tls-cert', 'tls-key', 'user'] as const

type Overrides = Partial<Record<(typeof CONNECTION)[number], string>>

/** Returns `words`, quoted for a shell, with the connection options of `parsed`. A password is left out. */
export function followUp(parsed: Parsed, words: readonly string[], overrides: Overrides = {}): string {
  return [commandName(), ...[...words, ...optionWords(parsed, CONNECTION, overrides)].map(quote)].join(' ')
}

/** The options of `parsed` that reach its cluster, to append to a suggested command. Each has a space before it. */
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
    const shown = name === 'user' ? value.replace(/:.*/s, '') : value
    return shown.startsWith('--') ? [`--${name}=${shown}`] : [`--${name}`, shown]
  })
}
