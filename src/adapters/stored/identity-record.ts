/** The stored form of a cluster's identity, in its own record and in a recovery file. */
import { IDENTITY_DEFAULTS, type ClusterIdentity } from '../../core/model/state';
import { fromStoredNames, OMITTED, toStoredNames, type NameTable } from './renaming';

export const IDENTITY_FIELDS: NameTable = { [OMITTED]: IDENTITY_DEFAULTS };

export const decodeIdentityRecord = fromStoredNames<ClusterIdentity>(IDENTITY_FIELDS);
export const encodeIdentityRecord = toStoredNames(IDENTITY_FIELDS);
