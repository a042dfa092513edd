/** Extracts the `skein` command from a finding's fix, for the copy button. */

export type Advice = { readonly advice: string; readonly command?: string }

/** Matches only a trailing command after a colon: a command inside a sentence may be incomplete. */
export function adviceIn(text: string): Advice {
  const [, advice, command] = /^(.*:) (skein [a-z](?:[^.,:;]|[.,:;](?=\S))*)$/s.exec(text) ?? []
  return advice === undefined || command === undefined ? { advice: text } : { advice, command }
}
