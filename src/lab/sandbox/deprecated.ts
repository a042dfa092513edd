/** Deprecated aliases of the checkers that `skein/lab` exports. */
import * as checkers from '../checkers/index.ts'

/** @deprecated Use `checkAvailable`. */
export const judgeAvailable: typeof checkers.checkAvailable = checkers.checkAvailable
/** @deprecated Use `checkConvergence`. */
export const judgeConvergence: typeof checkers.checkConvergence = checkers.checkConvergence
/** @deprecated Use `checkElections`. */
export const judgeElections: typeof checkers.checkElections = checkers.checkElections
/** @deprecated Use `checkHoldings`. */
export const judgeHoldings: typeof checkers.checkHoldings = checkers.checkHoldings
/** @deprecated Use `checkLeaseEnd`. */
export const judgeLeaseEnd: typeof checkers.checkLeaseEnd = checkers.checkLeaseEnd
/** @deprecated Use `checkLeaseKeys`. */
export const judgeLeaseKeys: typeof checkers.checkLeaseKeys = checkers.checkLeaseKeys
/** @deprecated Use `checkLimit`. */
export const judgeLimit: typeof checkers.checkLimit = checkers.checkLimit
/** @deprecated Use `checkOrder`. */
export const judgeOrder: typeof checkers.checkOrder = checkers.checkOrder
/** @deprecated Use `checkOutages`. */
export const judgeOutages: typeof checkers.checkOutages = checkers.checkOutages
/** @deprecated Use `checkPatience`. */
export const judgePatience: typeof checkers.checkPatience = checkers.checkPatience
/** @deprecated Use `checkRevisions`. */
export const judgeRevisions: typeof checkers.checkRevisions = checkers.checkRevisions
/** @deprecated Use `checkTaken`. */
export const judgeTaken: typeof checkers.checkTaken = checkers.checkTaken
/** @deprecated Use `checkTokens`. */
export const judgeTokens: typeof checkers.checkTokens = checkers.checkTokens
/** @deprecated Use `checkTurns`. */
export const judgeTurns: typeof checkers.checkTurns = checkers.checkTurns
/** @deprecated Use `checkWatches`. */
export const judgeWatches: typeof checkers.checkWatches = checkers.checkWatches
