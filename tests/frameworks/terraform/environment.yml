channels:
  - conda-forge
dependencies:
  - terraform=1
  - terraform-provider-aws=6
