/**
 * The pause that a restore gives a queue. A field beside `paused` marks it, and `pause()` and `resume()` remove that
 * field. So the pauses of a restore can be lifted later without those of an operator.
 */
import { text, utf8 } from '../../platform/base/index.ts'
import { jsonObjectIn, MAX_SETTINGS_BYTES } from '../../protocol/wire/index.ts'

type SettingsFields = Readonly<Record<string, unknown>>

/** Spread into a queue's settings by every change of `paused`. */
export const NOT_BY_RESTORE = { pausedByRestore: undefined } as const

export function withoutRestoreMark({ pausedByRestore: _mark, ...others }: SettingsFields): SettingsFields {
  return others
}

/** Servers ignore larger settings. */
const fieldsIn = (settings: Uint8Array | undefined): SettingsFields | undefined =>
  settings === undefined || settings.length === 0
    ? {}
    : settings.length > MAX_SETTINGS_BYTES
      ? undefined
      : jsonObjectIn(settings)

/** Who has paused a queue with these settings, if it is paused. */
export function pauserIn(settings: Uint8Array | undefined): 'restore' | 'user' | undefined {
  const fields = fieldsIn(settings)
  if (fields?.['paused'] !== true) return undefined
  return fields['pausedByRestore'] === true ? 'restore' : 'user'
}

/** Undefined if the key has an application's value that this would damage, or that leaves no room. */
export function withRestorePause(settings: Uint8Array | undefined): Uint8Array | undefined {
  const fields = fieldsIn(settings)
  if (fields === undefined || !['undefined', 'boolean'].includes(typeof fields['paused'])) return undefined
  // Parsing can round numbers, and drops duplicate fields.
  const written = settings === undefined || settings.length === 0 ? '{}' : text(settings)
  if (written.replaceAll(/\s/g, '') !== JSON.stringify(fields).replaceAll(/\s/g, '')) return undefined
  const paused = utf8(JSON.stringify({ ...fields, paused: true, pausedByRestore: true }))
  return paused.length > MAX_SETTINGS_BYTES ? undefined : paused
}

/** Whether the settings have the mark. A client before 0.11.0 leaves it there when it resumes the queue. */
export const hasRestoreMark = (settings: Uint8Array | undefined): boolean =>
  fieldsIn(settings)?.['pausedByRestore'] === true

/** For settings that have the mark. Undefined if nothing else is left, so that the key is deleted. */
export function withoutRestorePause(settings: Uint8Array | undefined): Uint8Array | undefined {
  const { paused: _paused, ...others } = withoutRestoreMark(fieldsIn(settings) ?? {})
  return Object.keys(others).length === 0 ? undefined : utf8(JSON.stringify(others))
}
