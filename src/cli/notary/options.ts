/** The options of `skein notary`, in their own file so that other commands do not load its code. */
import type { OptionSpecs } from '../options.ts'
import { flag, option } from '../options.ts'

export const NOTARY_OPTIONS: OptionSpecs = {
  dir: option('DIR', 'where the notary keeps its key and its tree'),
  listen: option('HOST:PORT', 'where it answers (default 127.0.0.1:7790)'),
  name: option('NAME', 'how a new tree’s name begins, best with a domain of yours (default: the name of this machine)'),
  rev: option(
    'R',
    'the revision of the change; for a new tree, the one to begin with (default: the oldest that is left)',
  ),
  url: option('URL', 'the notary to ask (default http://127.0.0.1:7790)'),
  'notary-key': option('KEY', 'the key of the notary, which it prints when it starts'),
  deleted: flag('prove that the key was deleted'),
}
