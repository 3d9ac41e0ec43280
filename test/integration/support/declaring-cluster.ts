export const UNNAMED_CLUSTER = {
  id: '',
  generation: 0,
  owner: 'postgres',
  database: 'postgres',
  hasInheritedData: false,
};
