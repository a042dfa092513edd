/**
 * Lists the commands that raise the cluster feature level, and so prevent a downgrade. A test checks this table and the
 * manual against the server's calls of `Levels.need`.
 */
import { NEWEST_FEATURE, type GatedFeature } from '../platform/base/index.ts'
import type { Command, Subcommand } from './command.ts'
import { flag, parseOptions, type Parsed } from './options.ts'

export type LevelNeed = {
  readonly feature: GatedFeature
  /** True if the feature level that the command needs depends on the data, so that `feature` is only an upper bound. */
  readonly isUncertain?: true
}

type Rule = (parsed: Parsed) => LevelNeed | undefined

const byForm =
  (features: Readonly<Record<string, GatedFeature>>): Rule =>
  ({ positionals: [form = ''] }) => {
    const feature = Object.hasOwn(features, form) ? features[form] : undefined
    return feature && { feature }
  }

const changesAuth: Rule = ({ positionals: [form = 'list'] }) =>
  ['list', 'show', 'status'].includes(form) ? undefined : { feature: 'auth' }

const RULES: Readonly<Record<string, Rule>> = {
  space: (parsed) =>
    byForm({
      create: parsed.flag('sharded') ? 'sharding' : parsed.flag('available') ? 'available' : 'spaces',
      delete: 'spaces',
      resize: 'spaces',
      move: 'spaces',
      split: 'shardSplits',
      lead: 'zones',
      allow: 'spacePermissions',
      disallow: 'spacePermissions',
    })(parsed),
  member: byForm({ drain: 'spaces', undrain: 'spaces' }),
  drain: ({ positionals }) => (positionals.length > 0 ? { feature: 'spaces' } : undefined),
  auth: changesAuth,
  user: changesAuth,
  role: changesAuth,
  // `skein object` needs no entry: creating the bucket already excluded every release that lacks objects.
  bucket: (parsed) =>
    byForm({
      create: 'objects',
      open: 'objects',
      allow: 'grants',
      disallow: 'grants',
      public: 'publicAccess',
      ...(parsed.positionals.length > 2 && { versions: 'bucketVersioning' }),
    })(parsed),
  'access-key': byForm({ create: 'objects' }),
  restore: (parsed) =>
    parsed.flag('dry-run')
      ? undefined
      : { feature: parsed.flag('whole-cluster') ? NEWEST_FEATURE : 'publicAccess', isUncertain: true },
  upgrade: () => ({ feature: NEWEST_FEATURE }),
}

/** `name` is that of a command, or the full name of a verb. */
export function levelNeedOf(name: string, parsed: Parsed): LevelNeed | undefined {
  const [command = ''] = name.split(' ', 1)
  return Object.hasOwn(RULES, command) ? RULES[command]?.(parsed) : undefined
}

/** Adds `--yes`, which skips the confirmation prompt, to each command and verb that can raise the feature level. */
export function withYesOption(command: Command): Command {
  if (!Object.hasOwn(RULES, command.name)) return command
  if (command.subcommands === undefined) return withYes(command)
  const subcommands = command.subcommands.map((verb) => {
    const canRaise = levelNeedOf(command.name, parseOptions(command.name, [verb.name, 'NAME', 'VALUE'], {}))
    return canRaise === undefined ? { ...verb, ignores: [...(verb.ignores ?? []), 'yes'] } : withYes(verb)
  })
  return { ...command, subcommands }
}

function withYes<Entry extends Subcommand>(command: Entry): Entry {
  const help = 'do not ask before raising the cluster feature level, which rules out a rollback'
  const ownHelp = command.options['yes']?.help
  return {
    ...command,
    options: { ...command.options, yes: flag(ownHelp === undefined ? help : `${help}; ${ownHelp}`) },
  }
}
